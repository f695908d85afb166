//go:build unix

package need

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// What tests leave out is in the list that make prints. Where everything is installed, a missing program is a failure.
func TestWhatIsLeftOutIsListed(t *testing.T) {
	script, err := filepath.Abs("../../../scripts/needs.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		program, ci, report, want string
		fails                     bool
	}{
		{"node", "", "report", "apt-get install nodejs", false},
		{"node", "true", "report", "apt-get install nodejs", true},
		{"node", "true", "strict-report", "apt-get install nodejs", true},
		{"IPv6", "true", "strict-report", "another machine", false},
	} {
		t.Setenv(listVariable, filepath.Join(t.TempDir(), "list"))
		t.Setenv("CI", c.ci)
		for range 2 {
			t.Run("lacks", func(t *testing.T) {
				t.Setenv("PATH", t.TempDir())
				Program(t, c.program)
				t.Error("the test went on")
			})
		}
		out, err := exec.Command(script, c.report).CombinedOutput()
		if text := string(out); (err != nil) != c.fails || !strings.Contains(text, c.want) ||
			!strings.Contains(text, "\n    "+t.Name()+"\n") {
			t.Errorf("%s without %s: %v\n%s", c.report, c.program, err, out)
		}
		if out, err := exec.Command(script, "report").CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("the list is printed twice: %v\n%s", err, out)
		}
	}
}
