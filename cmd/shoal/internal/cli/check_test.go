package cli

import (
	"testing"

	"shoal"
)

func TestVerdictOnAStretch(t *testing.T) {
	wrong := shoal.Stretch{From: 400, To: 500, First: 431, Last: 438, Wrong: "the loss differs"}
	if got := verdictOn(wrong); got != "steps 401 to 500: WRONG, first in steps 431 to 438: the loss differs" {
		t.Errorf("got %q", got)
	}
}
