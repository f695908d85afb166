package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
)

// container creates a cgroup with a memory limit and returns its folder.
func container(t *testing.T, mib int) string {
	t.Helper()
	bytes := fmt.Sprint(mib << 20)
	return controlGroup(t, "memory", "", map[string]string{"memory.limit_in_bytes": bytes, "memory.max": bytes})
}

// controlGroup creates a cgroup that is removed when the test ends. limits has the files of both versions of cgroups.
func controlGroup(t *testing.T, controller, name string, limits map[string]string) string {
	t.Helper()
	need.Root(t)
	root := "/sys/fs/cgroup/" + controller
	if _, err := os.Stat(root); err != nil {
		root = "/sys/fs/cgroup"
	}
	dir := filepath.Join(root, namespacePrefix()+strings.ReplaceAll(t.Name(), "/", "-")+name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		need.Skip(t, "control groups", err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	for file, limit := range limits {
		if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(limit), 0); err != nil {
				need.Skip(t, "control groups", err)
			}
			return dir
		}
	}
	need.Skip(t, "control groups", "there is none for "+controller)
	return ""
}

// enterGroup returns a command that runs its arguments in a cgroup.
func enterGroup(dir string) []string {
	return []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, dir}
}

// runIn runs the program in a container.
func runIn(t *testing.T, dir string, args ...string) (code int, output string) {
	t.Helper()
	line := append(append(enterGroup(dir), self(t)), args...)
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	cmd.Dir = t.TempDir() // `up` writes its model there
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

// If a container has too little memory, `plan` says so and `up` refuses to start instead of being killed.
func TestContainer(t *testing.T) {
	tier.NeedFull(t)
	dir := container(t, 200)
	for _, c := range []struct {
		name       string
		change     func(r *shoal.RunFile)
		plan, runs string
	}{
		{"small", func(*shoal.RunFile) {}, "", "state hash"},
		{"many parameters", func(r *shoal.RunFile) { r.Model.Dim, r.Model.Depth = 256, 10 }, "plan more peers",
			"start the run with more peers"},
		{"many activations", func(r *shoal.RunFile) {
			r.Data.Samples, r.Train.Batch, r.Train.Microbatch = 8192, 8192, 8192
		}, "use a smaller train.microbatch", "use a smaller train.microbatch"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := smallRun(2)
			c.change(run)
			file := writeRun(t, run)
			if c.plan != "" { // planning a run that fits would take seconds
				if code, out := runIn(t, dir, "plan", file); !strings.Contains(out, c.plan) {
					t.Errorf("plan: exit code %d, %s; want %q", code, out, c.plan)
				}
			}
			code, out := runIn(t, dir, "up", file, "--page", "none", "--listen", "127.0.0.1:0")
			if !strings.Contains(out, c.runs) {
				t.Errorf("up: exit code %d, %s; want %q", code, out, c.runs)
			}
		})
	}
}
