package track

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"shoal/internal/pretrained"
)

const (
	tagPrefix = "shoal."
	keyTag    = tagPrefix + "key" // the tag that a resumed run uses to find its MLflow run

	// MLflow's limits for one request.
	maxMetrics = 1000
	maxPairs   = 100
)

// mlflow logs to a run on an MLflow tracking server.
type mlflow struct {
	*client
	ctx        context.Context // outlives an interrupt, because the last steps are still logged then
	experiment string
	info       runInfo
}

type runInfo struct {
	ID        string `json:"run_id"`
	Artifacts string `json:"artifact_uri"`
}

// storedRun is a run as the server describes it. It has the latest point of each series.
type storedRun struct {
	Info runInfo
	Data struct {
		Metrics []struct {
			Key  string
			Step json.Number
		}
	}
}

func newMLflow(ctx context.Context, address string, notice func(string)) (*mlflow, error) {
	c, err := newClient(address, notice)
	if err != nil {
		return nil, err
	}
	m := &mlflow{client: c, ctx: context.WithoutCancel(ctx)}
	return m, m.findExperiment(ctx)
}

// findExperiment selects the experiment named in the environment variables, or the default one. If no experiment has
// the given name, it creates one.
func (m *mlflow) findExperiment(ctx context.Context) (err error) {
	var found struct {
		Experiment struct {
			ID        string `json:"experiment_id"`
			Stage     string `json:"lifecycle_stage"`
			Artifacts string `json:"artifact_location"`
		}
	}
	name, id := os.Getenv("MLFLOW_EXPERIMENT_NAME"), os.Getenv("MLFLOW_EXPERIMENT_ID")
	byName := func() error { return m.get(ctx, "experiments/get-by-name", "experiment_name", name, &found) }
	if name == "" {
		err = m.get(ctx, "experiments/get", "experiment_id", cmp.Or(id, "0"), &found)
	} else if err = byName(); hasCode(err, "RESOURCE_DOES_NOT_EXIST") {
		err = m.post(ctx, "experiments/create", object{"name": name}, nil)
		if err == nil || hasCode(err, "RESOURCE_ALREADY_EXISTS") {
			err = byName()
		}
	}
	switch m.experiment = found.Experiment.ID; {
	case hasCode(err, "RESOURCE_DOES_NOT_EXIST"):
		return fmt.Errorf("%w: check MLFLOW_EXPERIMENT_ID, or set MLFLOW_EXPERIMENT_NAME", err)
	case err != nil:
		return err
	case m.experiment == "":
		return m.notMLflow()
	case found.Experiment.Stage == "deleted":
		return errors.New("the experiment was deleted: restore it, or name another in MLFLOW_EXPERIMENT_NAME")
	case id != "" && id != m.experiment:
		return errors.New("MLFLOW_EXPERIMENT_NAME and MLFLOW_EXPERIMENT_ID name different experiments: unset one")
	case found.Experiment.Artifacts != "" && !strings.HasPrefix(found.Experiment.Artifacts, "mlflow-artifacts:"):
		m.notice("MLflow won't get the model, because the server doesn't serve this experiment's artifacts")
	}
	return nil
}

func (m *mlflow) open(r *run) (string, marks, error) {
	stored, err := m.findRun(r)
	if err != nil {
		return "", nil, err
	}
	m.info = stored.Info
	logged := marks{}
	for _, last := range stored.Data.Metrics {
		step, _ := last.Step.Int64() // a step of 0 may be left out
		logged.advance(last.Key, int(step))
	}
	if err := m.post(m.ctx, "runs/update", object{"run_id": m.info.ID, "status": "RUNNING"}, nil); err != nil {
		return "", nil, err
	}
	if err := m.log("params", pairs("", r.params), maxPairs); err != nil {
		return "", nil, err
	}
	tags := append(pairs("", r.settings), pair(tagPrefix+"run_id", r.id)) // MLflow refuses to change a parameter
	where := fmt.Sprintf("%s/#/experiments/%s/runs/%s", m.base, url.PathEscape(m.experiment), url.PathEscape(m.info.ID))
	return where, logged, m.log("tags", tags, maxPairs)
}

// findRun returns the MLflow run that an earlier start of this run logged to, or creates a new one.
func (m *mlflow) findRun(r *run) (storedRun, error) {
	var answer struct {
		Runs []storedRun
		Run  storedRun
	}
	err := m.post(m.ctx, "runs/search", object{"experiment_ids": []string{m.experiment}, "max_results": 1,
		"filter": fmt.Sprintf("tags.`%s` = '%s'", keyTag, r.key)}, &answer)
	if err != nil {
		return storedRun{}, err
	}
	if len(answer.Runs) > 0 {
		return answer.Runs[0], nil
	}
	err = m.post(m.ctx, "runs/create", object{"experiment_id": m.experiment, "run_name": r.name,
		"start_time": time.Now().UnixMilli(), "tags": []object{pair(keyTag, r.key)}}, &answer)
	return answer.Run, err
}

func (m *mlflow) write(points []point) error {
	for batch := range slices.Chunk(points, maxMetrics) {
		metrics := make([]object, len(batch))
		for i, p := range batch {
			metrics[i] = object{"key": p.series, "value": p.value, "step": p.step, "timestamp": p.at.UnixMilli()}
			if math.IsNaN(p.value) || math.IsInf(p.value, 0) {
				metrics[i]["value"] = "NaN"
			}
		}
		if err := m.log("metrics", metrics, maxMetrics); err != nil {
			return err
		}
	}
	return nil
}

func (m *mlflow) finish(r Result) error {
	status := "FAILED"
	if r.Report != nil {
		status = "FINISHED"
	} else if r.Stopped {
		status = "KILLED"
	}
	tagged, uploaded := m.log("tags", pairs(tagPrefix, r.facts()), maxPairs), m.uploadModel(r.Model)
	end := object{"run_id": m.info.ID, "status": status, "end_time": time.Now().UnixMilli()}
	return cmp.Or(tagged, uploaded, m.post(m.ctx, "runs/update", end, nil))
}

// uploadModel uploads the model's files, but nothing else that the user keeps in its folder.
func (m *mlflow) uploadModel(dir string) error {
	if dir == "" {
		return nil
	}
	root, err := url.Parse(m.info.Artifacts)
	if err != nil || root.Scheme != "mlflow-artifacts" {
		return errors.New("the model wasn't uploaded, because the server doesn't serve this experiment's artifacts")
	}
	names := append([]string{pretrained.WeightsFile}, pretrained.CompanionFiles...)
	if pretrained.IsAdapter(os.DirFS(dir)) {
		names[0] = pretrained.AdapterWeightsFile
		names = append(names, pretrained.AdapterConfigFile, pretrained.RecordFile)
	}
	for _, name := range names {
		err := m.upload(m.ctx, root.EscapedPath()+"/model/"+name, filepath.Join(dir, name))
		if err != nil && (name == names[0] || !errors.Is(err, fs.ErrNotExist)) {
			return fmt.Errorf("upload %s: %w", name, err)
		}
	}
	return nil
}

// log sends metrics, params or tags, at most limit in each request.
func (m *mlflow) log(kind string, list []object, limit int) error {
	for batch := range slices.Chunk(list, limit) {
		if err := m.post(m.ctx, "runs/log-batch", object{"run_id": m.info.ID, kind: batch}, nil); err != nil {
			return err
		}
	}
	return nil
}

func pair(key, value string) object { return object{"key": key, "value": value} }

func pairs(prefix string, values map[string]string) (list []object) {
	for _, key := range sortedKeys(values) {
		list = append(list, pair(prefix+key, values[key]))
	}
	return list
}
