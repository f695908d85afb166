// Package browser compares kernel/wasm in headless Chromium with TensorFlow.js, ONNX Runtime Web and the native AVX2
// kernels.
package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"shoal/internal/chromium"
	"shoal/kernel/wasm"
	"shoal/scripts/internal/job"
)

// The measured product is a transformer's first MLP layer on 512 positions, forward and backward.
const rows, cols, inner = 512, 1536, 384

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	rounds, slice := f.Rounds(40), f.Slice(30*time.Millisecond)
	return func(ctx context.Context) (*job.Result, error) {
		ms := int(slice.Milliseconds())
		out, err := measure(ctx, *rounds, ms)
		if err != nil {
			return nil, err
		}
		text, missed := write(out, *rounds, ms)
		return &job.Result{Tables: text, Missed: missed}, nil
	}
}

// outcome is the result that the web page posts.
type outcome struct {
	Fail        string
	Browser     string
	Contestants []contestant
	Steps       [2][]float64 // milliseconds of a training step, native and in the browser; by round
}

type contestant struct {
	Name, Kind, Version string
	GFLOPS              [3][]float64 // NN, NT, TN; by round
}

// check returns an error if the web page failed or its measurements are incomplete.
func (o *outcome) check(rounds int) (*outcome, error) {
	if o.Fail != "" {
		return nil, fmt.Errorf("the page says: %s", o.Fail)
	}
	if len(o.Contestants) != onnxruntime+1 {
		return nil, fmt.Errorf("the page says: %d contestants, want %d", len(o.Contestants), onnxruntime+1)
	}
	for _, c := range o.Contestants {
		for t, x := range c.GFLOPS {
			if len(x) != rounds {
				return nil, fmt.Errorf("the page says: %d turns of %s (%s), want %d", len(x), c.Name, trans[t], rounds)
			}
		}
	}
	for i, x := range o.Steps {
		if len(x) != rounds {
			return nil, fmt.Errorf("the page says: %d turns of training steps by side %d, want %d", len(x), i, rounds)
		}
	}
	return o, nil
}

// buildStep builds the WebAssembly training program into dir, and copies Go's wasm_exec.js there.
func buildStep(ctx context.Context, dir string) error {
	build := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(dir, "main.wasm"), "./measure/browser/step")
	build.Dir, build.Env = "scripts", append(os.Environ(), "GOOS=js", "GOARCH=wasm")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the page's program: %w\n%s", err, out)
	}
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env GOROOT: %w", err)
	}
	const glue = "wasm_exec.js"
	text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", glue))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, glue), text, 0o644)
}

// measure opens the web page and waits for its result.
func measure(ctx context.Context, rounds, slice int) (*outcome, error) {
	const folder = "scripts/measure/browser"
	packages := filepath.Join(folder, "node_modules")
	if _, err := os.Stat(packages); err != nil {
		return nil, fmt.Errorf("%w: run `npm ci` in %s", err, folder)
	}
	dir, err := os.MkdirTemp("", "benchbrowser-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := buildStep(ctx, dir); err != nil {
		return nil, err
	}
	native, err := newNative()
	if err != nil {
		return nil, err
	}
	defer native.close()

	done := make(chan outcome, 1)
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(filepath.Join(folder, "web"))))
	mux.Handle("/npm/", http.StripPrefix("/npm", http.FileServer(http.Dir(packages))))
	mux.Handle("/kernel/", http.StripPrefix("/kernel", http.FileServerFS(wasm.Files)))
	mux.Handle("/step/", http.StripPrefix("/step", http.FileServer(http.Dir(dir))))
	mux.Handle("POST /native", native)
	mux.HandleFunc("POST /native-step", native.step)
	mux.HandleFunc("POST /done", func(w http.ResponseWriter, r *http.Request) {
		var o outcome
		if err := json.NewDecoder(io.LimitReader(r.Body, 64<<20)).Decode(&o); err != nil {
			o.Fail = err.Error()
		}
		select {
		case done <- o:
		default:
		}
		fmt.Fprint(w, "{}")
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: isolated(mux)}
	go func() { _ = server.Serve(l) }() // ends with Close
	defer server.Close()

	url := fmt.Sprintf("http://%s/?m=%d&n=%d&k=%d&rounds=%d&slice=%d", l.Addr(), rows, cols, inner, rounds, slice)
	b, err := chromium.Start(chromium.Options{URL: url})
	if err != nil {
		return nil, err
	}
	defer b.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	select {
	case o := <-done:
		return o.check(rounds)
	case <-b.Exited():
		return nil, errors.New("the browser exited early")
	case <-ctx.Done():
		return nil, fmt.Errorf("no result from the page: %w", ctx.Err())
	}
}

// isolated adds the headers that allow a page to share memory between its workers.
func isolated(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
		w.Header().Set("Cross-Origin-Embedder-Policy", "require-corp")
		h.ServeHTTP(w, r)
	})
}
