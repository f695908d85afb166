package track

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/report"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lossAt is the loss of a step, in training and in the evaluation after every tenth step.
func lossAt(step int) float64 {
	if step == 7 {
		return math.NaN()
	}
	return float64(step) / 4
}

// trainer plays a run to a Tracker.
type trainer struct {
	*Tracker
	notices chan string
}

func newTrainer(t *testing.T, cfg Config) *trainer {
	notices := make(chan string, 100)
	cfg.Notice = func(text string) { notices <- text }
	tracker, err := Open(t.Context(), cfg)
	must(t, err)
	for _, f := range tracker.feeds {
		f.every = time.Millisecond
	}
	return &trainer{tracker, notices}
}

// train resumes the run with the given id after step from, and trains up to step to.
func (tr *trainer) train(id string, from, to int) *trainer {
	h := report.History{FirstRunID: id, RunFile: "train: {lr: 0.5}"}
	for step := range from {
		h.Loss, h.LR = append(h.Loss, lossAt(step+1)), append(h.LR, 0.5)
		if step%10 == 0 {
			h.Evals = append(h.Evals, report.StepEval{Step: step, Loss: report.Number(lossAt(step))})
		}
	}
	tr.History(h)
	for step := from; step <= to; step++ {
		p := shoal.Progress{Phase: shoal.Training, Step: step, Loss: lossAt(step), LR: 0.5,
			Samples: int64(8 * (step - from)), Elapsed: time.Duration(step-from) * time.Second}
		if step > from {
			tr.Progress(p)
		}
		if step%10 == 0 {
			p.Phase, p.Eval = shoal.Evaluated, &report.StepEval{Step: step, Loss: report.Number(p.Loss)}
			tr.Progress(p)
		}
	}
	return tr
}

// await waits for a notice that contains text.
func (tr *trainer) await(text string) {
	for !strings.Contains(<-tr.notices, text) {
	}
}

// complete checks that the series have each step exactly once, in order.
func complete(t *testing.T, series map[string][]point, steps int) {
	t.Helper()
	if len(series[trainLoss]) != steps || len(series[learningRate]) != steps || len(series[evalLoss]) != steps/10+1 {
		t.Fatalf("%d losses, %d learning rates and %d evaluations for %d steps",
			len(series[trainLoss]), len(series[learningRate]), len(series[evalLoss]), steps)
	}
	for i, p := range series[trainLoss] {
		if p.step != i+1 || fmt.Sprint(p.value) != fmt.Sprint(lossAt(i+1)) {
			t.Fatalf("loss %d is %+v", i, p)
		}
	}
	for i, p := range series[evalLoss] {
		if p.step != 10*i || p.value != lossAt(10*i) {
			t.Fatalf("evaluation %d is %+v", i, p)
		}
	}
	if last := series[speed][len(series[speed])-1]; last.step != steps || last.value != 8 {
		t.Errorf("the last speed is %+v", last)
	}
}

func readFolder(t *testing.T, dir string) map[string][]point {
	series := map[string][]point{}
	for _, path := range eventFiles(dir) {
		must(t, readEvents(path, func(e message) {
			var p point
			p.series, p.step = position(e)
			if b := e.get(eventSummary).get(summaryValue).get(valueScalar); b != nil {
				p.value = float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
			}
			series[p.series] = append(series[p.series], p)
		}))
	}
	return series
}

// The first resume goes back behind the logs, and the second begins far ahead of them.
func TestResumes(t *testing.T) {
	s, model := &server{files: map[string]string{}}, t.TempDir()
	cfg := Config{MLflow: listen(t, s.ServeHTTP), TensorBoard: t.TempDir()}
	newTrainer(t, cfg).train("a", 0, 35).Close(Result{Stopped: true})
	if s.runs[0].status != "KILLED" {
		t.Errorf("a stopped run is %s", s.runs[0].status)
	}
	first := eventFiles(cfg.TensorBoard)[0]
	info, err := os.Stat(first)
	must(t, err)
	must(t, os.Truncate(first, info.Size()-130)) // as if killed in a write
	newTrainer(t, cfg).train("a", 20, 50).Close(Result{})
	for _, name := range []string{"model.safetensors", "config.json", "diary.txt"} {
		must(t, os.WriteFile(filepath.Join(model, name), []byte(name[:1]), 0o600))
	}
	end := &report.Report{Steps: 700, StateHash: "c0ffee", Eval: &report.Eval{Loss: 175}}
	newTrainer(t, cfg).train("a", 690, 700).Close(Result{Report: end, Model: model})

	board, run := readFolder(t, cfg.TensorBoard), s.runs[0]
	complete(t, board, 700)
	complete(t, run.series, 700)
	for _, tag := range []string{"run_file", hparamsTag, "state_hash", "model"} {
		if len(board[tag]) != 1 {
			t.Errorf("TensorBoard has %s %d times", tag, len(board[tag]))
		}
	}
	if run.status != "FINISHED" || run.pairs["train.lr"] != "0.5" || run.pairs["shoal.state_hash"] != "c0ffee" {
		t.Errorf("MLflow's run is %s, with %v", run.status, run.pairs)
	}
	if !maps.Equal(s.files, map[string]string{"model.safetensors": "m", "config.json": "c"}) {
		t.Errorf("uploaded %v", s.files)
	}
}

// Neither another run nor another peer of the same run writes to a run's logs.
func TestRunsStayApart(t *testing.T) {
	s := new(server)
	cfg := Config{MLflow: listen(t, s.ServeHTTP), TensorBoard: t.TempDir()}
	newTrainer(t, cfg).train("a", 0, 10).Close(Result{})
	newTrainer(t, cfg).train("../b", 0, 20).Close(Result{})
	cfg.Joins = true
	newTrainer(t, cfg).train("a", 5, 20).Close(Result{})
	others, _ := filepath.Glob(filepath.Join(cfg.TensorBoard, "run-*"))
	if len(s.runs) != 3 || len(others) != 2 {
		t.Fatalf("%d runs in MLflow, and the subfolders %v", len(s.runs), others)
	}
	complete(t, readFolder(t, cfg.TensorBoard), 10)
	for i, dir := range others {
		complete(t, readFolder(t, dir), 20)
		complete(t, s.runs[i+1].series, 20)
	}
}

// The server stores some points, but its answer is lost. They all arrive once, while the run is still going.
func TestLostAnswer(t *testing.T) {
	s := new(server)
	var lost atomic.Bool
	tr := newTrainer(t, Config{MLflow: listen(t, func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 10_000 && !lost.Swap(true) {
			s.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		s.ServeHTTP(w, r)
	})}).train("a", 600, 610)
	tr.await("but training continues")
	tr.await("has caught up")
	tr.Close(Result{})
	complete(t, s.runs[0].series, 610)
}

// Training goes on while a request hangs.
func TestSlowServer(t *testing.T) {
	s, asked, trained := new(server), make(chan struct{}), make(chan struct{})
	tr := newTrainer(t, Config{MLflow: listen(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "create") {
			close(asked)
			<-trained
		}
		s.ServeHTTP(w, r)
	})}).train("a", 0, 10)
	<-asked
	tr.train("a", 10, 500)
	close(trained)
	tr.Close(Result{})
	complete(t, s.runs[0].series, 500)
}

func TestSilentServer(t *testing.T) {
	tr := newTrainer(t, Config{TensorBoard: t.TempDir(), MLflow: listen(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			new(server).ServeHTTP(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})})
	tr.feeds[0].sink.(*mlflow).wait = time.Millisecond
	tr.train("a", 0, 10).Close(Result{})
	tr.await("no answer in 1ms")
	tr.await("MLflow lacks the last steps")
	complete(t, readFolder(t, tr.cfg.TensorBoard), 10)
}
