package track

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"shoal/report"
)

// server imitates MLflow. Unlike MLflow's database, it stores a repeated point twice.
type server struct {
	mu         sync.Mutex
	experiment string // the name that was created
	runs       []*serverRun
	files      map[string]string
}

type serverRun struct {
	status string
	pairs  map[string]string // params and tags
	series map[string][]point
}

type serverRequest struct {
	Name, Filter, Status string
	RunID                int `json:"run_id,string"`
	Params, Tags         []struct{ Key, Value string }
	Metrics              []struct {
		Key   string
		Step  int
		Value any
	}
}

// listen serves h on loopback, and hides the user's own MLflow settings.
func listen(t *testing.T, h http.HandlerFunc) string {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "MLFLOW_") {
			t.Setenv(name, "")
		}
	}
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	var q serverRequest
	_ = json.Unmarshal(body, &q) // uploads aren't JSON
	answer := object{}
	switch method := strings.TrimPrefix(r.URL.Path, "/api/2.0/mlflow/"); {
	case r.Method == http.MethodPut:
		s.files[path.Base(method)] = string(body)
		return
	case method == "experiments/create":
		s.experiment = q.Name
	case method == "experiments/get-by-name" && r.FormValue("experiment_name") != s.experiment,
		len(q.Metrics) > 1000:
		w.WriteHeader(http.StatusNotFound)
		answer["error_code"] = "RESOURCE_DOES_NOT_EXIST"
	case strings.HasPrefix(method, "experiments/get"):
		answer["experiment"] = object{"experiment_id": "0"}
	case method == "runs/search":
		for id, run := range s.runs {
			if strings.Contains(q.Filter, run.pairs[keyTag]) {
				answer["runs"] = []object{run.describe(id)}
			}
		}
	case method == "runs/create":
		run := &serverRun{pairs: map[string]string{}, series: map[string][]point{}}
		run.store(q)
		answer["run"], s.runs = run.describe(len(s.runs)), append(s.runs, run)
	case method == "runs/update":
		s.runs[q.RunID].status = q.Status
	case method == "runs/log-batch":
		s.runs[q.RunID].store(q)
	}
	json.NewEncoder(w).Encode(answer)
}

func (r *serverRun) store(q serverRequest) {
	for _, p := range append(q.Params, q.Tags...) {
		r.pairs[p.Key] = p.Value
	}
	for _, m := range q.Metrics {
		value, _ := strconv.ParseFloat(fmt.Sprint(m.Value), 64)
		r.series[m.Key] = append(r.series[m.Key], point{step: m.Step, value: value})
	}
}

func (r *serverRun) describe(id int) object {
	var latest []object
	for key, points := range r.series {
		latest = append(latest, object{"key": key, "step": points[len(points)-1].step})
	}
	return object{"info": runInfo{strconv.Itoa(id), "mlflow-artifacts:/0/artifacts"}, "data": object{"metrics": latest}}
}

func TestWrongServers(t *testing.T) {
	answers := func(code int, body string) string {
		return listen(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(code)
			io.WriteString(w, strings.ReplaceAll(body, "AUTH", r.Header.Get("Authorization")))
		})
	}
	good := listen(t, new(server).ServeHTTP)
	for _, c := range []struct{ address, want string }{
		{strings.TrimPrefix(good, "http://"), "give the URL of a tracking server"},
		{"sqlite:///mlflow.db", "give the URL of a tracking server"},
		{strings.Replace(good, "//", "//me:sesame@", 1), "must have no credentials"},
		{good + "?token=sesame", "no query"},
		{listen(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), "can't reach"},
		{answers(200, "<html>"), "doesn't answer like an MLflow server"},
		{answers(200, "{}"), "doesn't answer like an MLflow server"},
		{answers(404, "<html>"), "doesn't answer like an MLflow server"},
		{answers(302, ""), "redirects"},
		{answers(401, "AUTH"), "check MLFLOW_TRACKING_USERNAME"},
		{answers(400, `{"error_code": "X", "message": "\u001b[2J bad AUTH"}`), "bad Bearer ***"},
		{answers(200, `{"experiment": {"experiment_id": "0", "lifecycle_stage": "deleted"}}`), "was deleted"},
	} {
		t.Setenv("MLFLOW_TRACKING_TOKEN", "sesame")
		_, err := Open(t.Context(), Config{MLflow: c.address})
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) || strings.Contains(got, "sesame") ||
			strings.Contains(got, "\x1b") {
			t.Errorf("%s: got %q, want %q", c.address, got, c.want)
		}
	}
}

func TestEnvironment(t *testing.T) {
	s := new(server)
	listen(t, s.ServeHTTP)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "me" || password != "sesame" {
			t.Errorf("logged in as %q with %q", user, password)
		}
		s.ServeHTTP(w, r)
	}))
	defer secure.Close()
	file := filepath.Join(t.TempDir(), "server.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	must(t, os.WriteFile(file, certificate, 0o600))
	t.Setenv("MLFLOW_TRACKING_SERVER_CERT_PATH", file)
	t.Setenv("MLFLOW_TRACKING_USERNAME", "me")
	t.Setenv("MLFLOW_TRACKING_PASSWORD", "sesame")
	t.Setenv("MLFLOW_EXPERIMENT_NAME", "ships & crews")
	_, err := Open(t.Context(), Config{MLflow: secure.URL + "/#/experiments/1?sort=name"})
	if err != nil || s.experiment != "ships & crews" {
		t.Errorf("created %q: %v", s.experiment, err)
	}
}

// Whichever single request fails, the run ends with all its steps, its model and its status.
func TestBusyServer(t *testing.T) {
	model := t.TempDir()
	must(t, os.WriteFile(filepath.Join(model, "model.safetensors"), []byte("weights"), 0o600))
	for failing, requests := 0, 1; failing < requests; failing++ {
		s, seen := &server{files: map[string]string{}}, atomic.Int64{}
		address := listen(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("X-MLFLOW-WORKSPACE"); got != "team" {
				t.Errorf("%s went to the workspace %q", r.URL.Path, got)
			}
			if int(seen.Add(1))-1 == failing {
				io.Copy(io.Discard, r.Body)
				w.WriteHeader(retried[failing%len(retried)])
				return
			}
			s.ServeHTTP(w, r)
		})
		t.Setenv("MLFLOW_WORKSPACE", "team")
		c, err := newClient(address, nil)
		must(t, err)
		c.backoff = time.Millisecond
		m := &mlflow{client: c, ctx: t.Context()}
		must(t, m.findExperiment(t.Context()))
		f := newFeed("MLflow", m, func(string) {})
		f.add(point{series: trainLoss, step: 1})
		f.finish(&run{key: "k"}, Result{Report: &report.Report{StateHash: "h"}, Model: model})
		if len(s.runs) != 1 || s.runs[0].status != "FINISHED" || len(s.runs[0].series[trainLoss]) != 1 ||
			s.runs[0].pairs[tagPrefix+"state_hash"] != "h" || s.files["model.safetensors"] != "weights" {
			t.Fatalf("request %d failed: runs %+v, files %v", failing, s.runs, s.files)
		}
		requests = int(seen.Load()) - 1
	}
}

// A run that is deleted while training is made again, with all its steps.
func TestDeletedRun(t *testing.T) {
	s := new(server)
	tracker, err := Open(t.Context(), Config{MLflow: listen(t, s.ServeHTTP), Notice: func(string) {}})
	must(t, err)
	f, r := tracker.feeds[0], &run{key: "k"}
	f.add(point{series: trainLoss, step: 1})
	must(t, f.flush(r))
	s.runs[0].pairs[keyTag], f.logged = "deleted", nil // as after a write that has failed
	f.add(point{series: trainLoss, step: 2})
	must(t, f.flush(r))
	if len(s.runs) != 2 || len(s.runs[1].series[trainLoss]) != 2 {
		t.Errorf("%d runs, the last with %v", len(s.runs), s.runs[len(s.runs)-1].series)
	}
}

func TestVariablesThatAreRefused(t *testing.T) {
	for name, value := range map[string]string{"MLFLOW_RUN_ID": "7", "MLFLOW_TRACKING_AWS_SIGV4": "True",
		"MLFLOW_TRACKING_AUTH": "kubernetes", "MLFLOW_TRACKING_INSECURE_TLS": "yes",
		"MLFLOW_HTTP_REQUEST_MAX_RETRIES": "-1", "MLFLOW_TRACKING_CLIENT_CERT_PATH": "mlflow_test.go"} {
		address := listen(t, new(server).ServeHTTP)
		t.Setenv(name, value)
		if _, err := Open(t.Context(), Config{MLflow: address}); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
}
