package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/runfile"
)

func TestLittleMemoryMeansQLoRA(t *testing.T) {
	run, err := shoal.ParseRunFile(loraRun(t))
	d, said := runfile.DraftOf(&run), new(strings.Builder)
	if err := errors.Join(err, chooseBase(t.Context(), said, d, 1000)); err != nil {
		t.Fatal(err)
	}
	if run, _ = d.Run(); run.LoRA.Base != "nf4" || !strings.Contains(said.String(), "QLoRA, since") {
		t.Errorf("with little memory, the base is %s: %s", run.LoRA.Base, said)
	}
}

func loraRun(t *testing.T) []byte {
	return fmt.Appendf(nil, "model: {from: %q}\ndata: {source: chat, path: %q}\nlora: {rank: 4}",
		tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), tasktest.Path(t, "examples/log.jsonl"))
}
