//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/reftest"
)

func TestTrackerFlags(t *testing.T) {
	run := smallRun(3)
	run.Train.EvalEvery = 2
	file := writeRun(t, run)
	for _, args := range [][]string{
		{"up", file, "--listen", "127.0.0.1:0", "--page", "none"},
		{"testnet", "--run", file, "--peers", "1", "--report", t.TempDir()},
	} {
		for _, flag := range []string{"--mlflow", "--tensorboard"} {
			code, stdout, stderr := command(t, append(args, flag, file)...)
			if code != exitWrongInput || stdout != "" || !strings.HasPrefix(stderr, "shoal: "+flag+": ") {
				t.Errorf("%s with a file as %s: exit code %d, %q, %q", args[0], flag, code, stdout, stderr)
			}
		}
		logs := t.TempDir()
		code, stdout, stderr := command(t, append(args, "--tensorboard", logs)...)
		files, _ := filepath.Glob(filepath.Join(logs, "events.*"))
		if code != exitOK || len(files) != 1 || !strings.Contains(stdout, "step 2/3  held-out loss") {
			t.Fatalf("%s: exit code %d, files %v\n%s%s", args[0], code, files, stdout, stderr)
		}
		events, _ := os.ReadFile(files[0])
		for tag, want := range map[string]int{"train/loss": 3, "eval/loss": 3, "state_hash": 1} {
			if got := bytes.Count(events, []byte(tag)); got != want {
				t.Errorf("%s logged %s %d times, want %d", args[0], tag, got, want)
			}
		}
	}
}

// pythonServer starts a program of the Python environment on a loopback port, and returns its URL.
func pythonServer(t *testing.T, name string, args ...string) string {
	cmd := exec.Command(reftest.Program(t, name), args...)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	cmd.Args = append(cmd.Args, "--host", "127.0.0.1", "--port", fmt.Sprint(free.Addr().(*net.TCPAddr).Port))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	begin(t, cmd)
	t.Cleanup(func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }) // it has children
	return "http://" + free.Addr().String()
}

// awaitJSON polls a URL until its answer fits.
func awaitJSON[T any](t *testing.T, url string, fits func(T) bool) {
	t.Helper()
	for deadline := time.After(patient); ; {
		var answer T
		response, err := http.Get(url)
		if err == nil {
			err = json.NewDecoder(response.Body).Decode(&answer)
			response.Body.Close()
		}
		if err == nil && fits(answer) {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("%s still answers %v, %v", url, answer, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// startMLflow starts a server that contacts nobody, and hides the user's own MLflow settings.
func startMLflow(t *testing.T) string {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "MLFLOW_") {
			t.Setenv(name, "") // restores it later
			os.Unsetenv(name)
		}
	}
	t.Setenv("MLFLOW_DISABLE_TELEMETRY", "true")
	t.Setenv("MLFLOW_MODEL_CATALOG_URI", "")
	t.Setenv("MLFLOW_SERVER_ENABLE_JOB_EXECUTION", "false")
	url := pythonServer(t, "mlflow", "server", "--backend-store-uri", "sqlite:///mlflow.db", "--workers", "1")
	awaitJSON(t, url+"/api/2.0/mlflow/experiments/get?experiment_id=0", func(any) bool { return true })
	t.Setenv("MLFLOW_TRACKING_URI", url)
	t.Setenv("MLFLOW_EXPERIMENT_NAME", "reference")
	return url
}

// The run is killed and resumes from a checkpoint older than its last logged step. It is then interrupted, and resumes
// in a testnet that loses its first peer.
func TestReferenceTrackers(t *testing.T) {
	logs, kept, downloads := t.TempDir(), t.TempDir(), t.TempDir()
	mlflow := startMLflow(t)
	losses := pythonServer(t, "tensorboard", "--logdir", logs) + "/data/plugin/scalars/scalars?run=.&tag=train/loss"
	run := smallRun(600)
	run.Data.Samples, run.Train.EvalEvery, run.Train.Keep = 160, 10, "best"
	run.Checkpoint.Every, run.Checkpoint.Keep = 20, 100
	shared := []string{writeRun(t, run), "--checkpoint", kept, "--resume", "--tensorboard", logs, "--mlflow", mlflow}
	up := append([]string{"up", "--listen", "127.0.0.1:0", "--page", "none", "--slow", "100"}, shared...)

	p := startProgram(t, up...)
	id := filepath.Base(p.line(t, "logging to MLflow"))
	awaitJSON(t, mlflow+"/api/2.0/mlflow/metrics/get-history?metric_key=train/loss&max_results=100&run_id="+id,
		func(answer struct{ Metrics []any }) bool { return len(answer.Metrics) > 32 })
	awaitJSON(t, losses, func(points []any) bool { return len(points) > 32 })
	p.cmd.Process.Kill()
	<-p.exited
	saved, _ := filepath.Glob(filepath.Join(kept, "step-*"))
	for _, newer := range saved[1:] {
		os.RemoveAll(newer)
	}

	p = startProgram(t, up...)
	p.line(t, "resuming from the checkpoint of step 20 ")
	p.line(t, "step 70/600  held-out")
	p.cmd.Process.Signal(os.Interrupt)
	p.line(t, "to resume")
	p.end(t, patient)

	code, stdout, stderr := command(t, append([]string{"testnet", "--peers", "3", "--kill", "1@step:550:evaluate",
		"--json", "--report", t.TempDir(), "--out", t.TempDir(), "--run"}, shared...)...)
	var r shoal.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || code != exitOK {
		t.Fatalf("exit code %d, %v: %s", code, err, stderr)
	}
	awaitJSON(t, losses, func(points [][3]float64) bool {
		return slices.EqualFunc(points, r.Loss, func(p [3]float64, x float64) bool { return float32(p[2]) == float32(x) })
	})
	compareLogs(t, reftest.Python(t, "trackers.py", logs, mlflow, downloads), &r, run.Train.LR)
	code, stdout, stderr = command(t, "eval", filepath.Join(downloads, "model"))
	if code != exitOK || !strings.Contains(stdout, fmt.Sprintf("%.4f", r.Kept.Loss)) {
		t.Errorf("MLflow's model isn't that of %+v: %s%s", r.Kept, stdout, stderr)
	}
	t.Logf("%d steps and %d evaluations agree; the model is from step %d", r.Steps, len(r.Evals), r.Kept.Step)
}

// compareLogs checks the output of trackers.py against the report.
func compareLogs(t *testing.T, output []byte, r *shoal.Report, lr float64) {
	var logs map[string]struct {
		Series map[string][][2]float64
		LR     float64
		Hash   string
	}
	if err := json.Unmarshal(output, &logs); err != nil || len(logs) != 2 {
		t.Fatalf("%v: %s", err, output)
	}
	want := map[string][][2]float64{}
	for i, loss := range r.Loss {
		want["train/loss"] = append(want["train/loss"], [2]float64{float64(i + 1), loss})
	}
	for _, v := range r.Evals {
		want["eval/loss"] = append(want["eval/loss"], [2]float64{float64(v.Step), float64(v.Loss)})
		want["eval/accuracy"] = append(want["eval/accuracy"], [2]float64{float64(v.Step), v.Accuracy})
	}
	for name, got := range logs {
		equal := func(got, want [2]float64) bool {
			return got == want || name == "TensorBoard" && got == [2]float64{want[0], float64(float32(want[1]))}
		}
		for series, points := range want {
			if !slices.EqualFunc(got.Series[series], points, equal) {
				t.Errorf("%s has %s\n%v\nwant\n%v", name, series, got.Series[series], points)
			}
		}
		rates, speeds := len(got.Series["train/lr"]), len(got.Series["train/samples_per_second"])
		if got.Hash != r.StateHash || got.LR != lr || rates != r.Steps || speeds != r.Steps {
			t.Errorf("%s has hash %s, train.lr %v, %d learning rates and %d speeds", name, got.Hash, got.LR, rates, speeds)
		}
	}
}
