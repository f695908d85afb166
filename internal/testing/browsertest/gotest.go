//go:build !js

package browsertest

import (
	"embed"
	"encoding/json"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
)

// GoTest is a test binary for js/wasm that runs in a dedicated Worker of a page, or in Node.
type GoTest struct {
	Dir  string            // from Build
	Args []string          // flags for the test binary, such as "-test.v"
	Env  map[string]string // its environment
	Page Page              // Files, Handle and Path are not used
}

// env adds the tier of the test that runs the binary.
func (g GoTest) env() map[string]string {
	env := map[string]string{tier.Variable: os.Getenv(tier.Variable)}
	maps.Copy(env, g.Env)
	return env
}

//go:embed gotest
var gotest embed.FS

// Run runs the binary in a browser and logs its output. If the binary fails, so does t.
func (g GoTest) Run(t testing.TB) {
	t.Helper()
	files, err := fs.Sub(gotest, "gotest")
	if err != nil {
		t.Fatal(err)
	}
	p := g.Page
	p.Files = map[string]fs.FS{"/": os.DirFS(g.Dir), "/gotest/": files}
	setup := func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"args": g.Args, "env": g.env()})
	}
	p.Handle = map[string]http.Handler{"/gotest/setup.json": http.HandlerFunc(setup)}
	p.Path = "/gotest/gotest.html"
	p.Run(t)
}

// RunNode runs the binary in Node, with the given flags for Node itself. It calls NeedNode first.
func (g GoTest) RunNode(t testing.TB, node ...string) {
	t.Helper()
	path := NeedNode(t)
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	runner := filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec_node.js")
	cmd := exec.Command(path, append(append(node, runner, filepath.Join(g.Dir, "main.wasm")), g.Args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // Go's runtime in js has room for 8 KiB of arguments and environment
	for k, v := range g.env() {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("node: %v", err)
	}
}
