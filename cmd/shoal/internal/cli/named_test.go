package cli

import (
	"errors"
	"strings"
	"testing"

	"shoal"
	"shoal/runfile"
)

func TestLittleMemoryMeansQLoRA(t *testing.T) {
	run, err := shoal.ParseRunFile([]byte(loraRun))
	d, said := runfile.DraftOf(&run), new(strings.Builder)
	if err := errors.Join(err, chooseBase(t.Context(), said, d, 1000)); err != nil {
		t.Fatal(err)
	}
	if run, _ = d.Run(); run.LoRA.Base != "nf4" || !strings.Contains(said.String(), "QLoRA, since") {
		t.Errorf("with little memory, the base is %s: %s", run.LoRA.Base, said)
	}
}

const loraRun = `
model: {type: llama, from: base, vocab: 256, context: 32, dim: 64, depth: 2, heads: 2}
data: {source: chat, path: a.jsonl}
lora: {rank: 4}
`
