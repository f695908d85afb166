package deptest

import (
	"slices"
	"strings"
	"testing"
)

// Without CUDA the program calls no libraries, so it is linked statically.
func TestWithoutCUDA(t *testing.T) {
	const caller = "github.com/ebitengine/purego"
	for tags, calls := range map[string]bool{"": true, "nocuda": false} {
		env := []string{"GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0"}
		deps := strings.Fields(string(goTool(t, env, "list", "-deps", "-tags="+tags, "./cmd/shoal")))
		if slices.Contains(deps, caller) != calls {
			t.Errorf("with the tags %q the program has %s: %v, want %v", tags, caller, !calls, calls)
		}
	}
}
