package text

import "testing"

func TestNear(t *testing.T) {
	words := []string{"steps", "batch", "lr", "weight_decay", "checkpoint-every", "seed"}
	for typed, want := range map[string]string{
		"steps": "steps", "step": "steps", "setps": "steps", "Steps": "steps",
		"weight-decay": "weight_decay", "weightdecay": "weight_decay",
		"checkpoint_evry": "checkpoint-every", "lt": "lr", "batches": "batch",
		"fly": "", "": "", "speed": "seed", "xyz": "", "hydra": "",
	} {
		if got := Near(typed, words, 2); got != want {
			t.Errorf("%q is taken for %q, want %q", typed, got, want)
		}
	}
	if got := Near("Weight-Decay", words, 0); got != "weight_decay" {
		t.Errorf("without a wrong letter: %q", got)
	}
	if got := Near("step", words, 0); got != "" {
		t.Errorf("without a wrong letter: %q", got)
	}
	if got := edits("abcd", "badce"); got != 3 {
		t.Errorf("%d edits, want 3: two swaps and a letter more", got)
	}
}
