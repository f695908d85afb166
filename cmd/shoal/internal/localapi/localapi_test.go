//go:build !js

package localapi

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal/status"
)

// fake is a Source with canned answers.
type fake struct {
	mu        sync.Mutex
	st        status.Status
	recovered int
	err       error
	wait      chan struct{} // if not nil, Recover blocks until this closes or its context ends
	entered   chan struct{}
}

func (f *fake) Status() status.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st
}

func (f *fake) Readmit(context.Context, string) error { return f.err }

func (f *fake) Recover(ctx context.Context) error {
	if f.wait != nil {
		close(f.entered)
		select {
		case <-f.wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recovered++
	if f.err == nil {
		f.st.Generation++
	}
	return f.err
}

const server = "SHOAL_LIVE_TEST_SERVER"

// TestMain lets the test binary act as a second process that serves until its stdin closes.
func TestMain(m *testing.M) {
	if run := os.Getenv(server); run != "" {
		if _, err := Serve(&fake{st: status.Status{RunID: run, Name: "other"}}); err != nil {
			os.Exit(1)
		}
		os.Stdout.WriteString("ready\n")
		os.Stdin.Read(make([]byte, 1))
		os.Exit(0) // skip Close, as if killed
	}
	os.Exit(m.Run())
}

// cache gives the test a cache folder of its own.
func cache(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	for _, name := range []string{"XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, filepath.Join(dir, ".cache"))
	}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func serve(t *testing.T, f *fake) *Server {
	t.Helper()
	s, err := Serve(f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func list(t *testing.T, want int) []Process {
	t.Helper()
	l, err := List()
	if err != nil || len(l) != want {
		t.Fatalf("List() = %+v, %v; want %d processes", l, err, want)
	}
	return l
}

func TestAsk(t *testing.T) {
	cache(t)
	list(t, 0)
	f := &fake{st: status.Status{RunID: "5f0c", Name: "digits", Step: 7, Stuck: "who knows",
		Members: []status.Member{{Peer: "a"}}}}
	s := serve(t, f)
	p := list(t, 1)[0]
	if p.RunID != "5f0c" || p.Name != "digits" || p.PID != os.Getpid() || len(p.Token) < 26 {
		t.Errorf("listed process = %+v; want run 5f0c, name digits, this PID and a full-length token", p)
	}
	st, err := p.Status(testContext(t))
	if err != nil || st.Step != 7 || len(st.Members) != 1 || st.Stuck != "who knows" {
		t.Errorf("Status() = %+v, %v; want the fake run's status", st, err)
	}
	if st, err = p.Recover(testContext(t)); err != nil || st.Generation != 1 || f.recovered != 1 {
		t.Errorf("Recover() = %+v, %v; want generation 1 after exactly one recovery", st, err)
	}
	f.err = errors.New("it is not stuck")
	if _, err = p.Recover(testContext(t)); err == nil || !strings.Contains(err.Error(), "it is not stuck") {
		t.Errorf("Recover() error = %v; want the run's own error", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if entries, err := os.ReadDir(os.Getenv("HOME")); err != nil || len(entries) > 0 && runtime.GOOS != "darwin" {
		t.Errorf("home folder after Close has %v (error %v); want it empty", entries, err)
	}
	list(t, 0)
	if _, err := p.Status(testContext(t)); err == nil || !strings.Contains(err.Error(), "does not answer") {
		t.Errorf("Status() after Close: error = %v; want 'does not answer'", err)
	}
}

// Requests without the token are refused, and other users can't read the token.
func TestToken(t *testing.T) {
	cache(t)
	f := &fake{}
	s := serve(t, f)
	p := list(t, 1)[0]
	if info, err := os.Stat(s.file); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
		t.Errorf("process file has mode %v (error %v); want 0600", info.Mode(), err)
	}
	if info, err := os.Stat(filepath.Dir(s.file)); err != nil ||
		runtime.GOOS != "windows" && info.Mode() != fs.ModeDir|0o700 {
		t.Errorf("process folder has mode %v (error %v); want 0700", info.Mode(), err)
	}
	for _, token := range []string{"", p.Token[1:], p.Token + "x", strings.ToLower(p.Token)} {
		for _, c := range []struct{ method, path string }{{"GET", statusPath}, {"POST", recoverPath}, {"GET", "/"}} {
			r, err := http.NewRequestWithContext(testContext(t), c.method, "http://"+p.Address+c.path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if token != "" {
				r.Header.Set("Authorization", "Bearer "+token)
			}
			a, err := (&http.Client{Transport: transport}).Do(r)
			if err != nil {
				t.Fatal(err)
			}
			a.Body.Close()
			if a.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s %s with token %q: got %s, want 401", c.method, c.path, token, a.Status)
			}
		}
	}
	if f.recovered > 0 {
		t.Error("a request without the right token triggered a recovery")
	}
	// The token is never sent to another machine, whatever the file says.
	for _, address := range []string{"192.0.2.1:80", "example.org:80", "", "0.0.0.0:1"} {
		p.Address = address
		if _, err := p.Status(testContext(t)); err == nil ||
			!strings.Contains(err.Error(), "not an address of this machine") {
			t.Errorf("Status() at %q: error = %v; want 'not an address of this machine'", address, err)
		}
	}
}

// List finds both processes. It removes a killed process's file, even if the process id has been reused.
func TestTwoProcesses(t *testing.T) {
	cache(t)
	own := serve(t, &fake{st: status.Status{RunID: "aa11"}})
	c := exec.CommandContext(testContext(t), os.Args[0])
	c.Env = append(os.Environ(), server+"=bb22")
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	out.Read(make([]byte, 6))
	both := list(t, 2)
	if both[0].RunID != "aa11" || both[1].RunID != "bb22" || both[1].PID != c.Process.Pid {
		t.Errorf("List() = %+v; want run aa11, then the child process's run bb22", both)
	}
	if st, err := both[1].Status(testContext(t)); err != nil || st.Name != "other" {
		t.Errorf("child process's Status() = %+v, %v; want the name 'other'", st, err)
	}
	in.Close()
	c.Wait()
	list(t, 1)
	if _, err := os.Stat(filepath.Join(filepath.Dir(own.file), fileName(c.Process.Pid))); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat of a dead process's file: error = %v; want ErrNotExist", err)
	}
	dead := both[1]
	dead.PID = os.Getppid()
	if err := dead.write(filepath.Join(filepath.Dir(own.file), fileName(dead.PID))); err != nil {
		t.Fatal(err)
	}
	list(t, 1)
}

// Unrelated files and files from other machines are left alone.
func TestForeignFiles(t *testing.T) {
	cache(t)
	own := serve(t, &fake{})
	dir := filepath.Dir(own.file)
	far := Process{PID: os.Getppid(), Host: "elsewhere", Address: "127.0.0.1:1"}
	if err := far.write(filepath.Join(dir, fileName(far.PID))); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"notes.txt": "x", "0012.json": "{}", "1.json.bak": "{}", "-3.json": "{}", "2147483646.json": "{",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list(t, 1)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 6 { // only the file with the implausible process id is removed
		t.Errorf("folder after List has %v (error %v); want 6 entries", entries, err)
	}
	far.Host = hostname()
	if err := far.write(filepath.Join(dir, fileName(far.PID))); err == nil || !strings.Contains(err.Error(), "elsewhere") {
		t.Errorf("overwriting another machine's file: error = %v; want a refusal that mentions 'elsewhere'", err)
	}
}

// Close cancels a request that takes too long.
func TestCloseWhileRecovering(t *testing.T) {
	cache(t)
	f := &fake{wait: make(chan struct{}), entered: make(chan struct{})}
	s := serve(t, f)
	p := list(t, 1)[0]
	result := make(chan error, 1)
	go func() {
		_, err := p.Recover(testContext(t))
		result <- err
	}()
	<-f.entered
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := <-result; err == nil {
		t.Error("a cancelled recovery was reported as successful")
	}
}

func TestNoCacheFolder(t *testing.T) {
	cache(t)
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, "")
	}
	if _, err := Serve(&fake{}); err == nil || !strings.Contains(err.Error(), "no cache folder") {
		t.Errorf("Serve() without a cache folder: error = %v; want 'no cache folder'", err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, file)
	}
	if _, err := Serve(&fake{}); err == nil || !strings.Contains(err.Error(), "no cache folder") {
		t.Errorf("Serve() with a file in place of the cache folder: error = %v; want 'no cache folder'", err)
	}
}

func TestPick(t *testing.T) {
	all := []Process{{PID: 4, RunID: "5f0c11"}, {PID: 5, RunID: "5f0c11"}, {PID: 6, RunID: "77aa"}}
	for _, c := range []struct {
		pid  int
		run  string
		want []int // process ids
		err  string
	}{
		{0, "", []int{4, 5, 6}, ""},
		{5, "", []int{5}, ""},
		{0, "5F0", []int{4, 5}, ""},
		{0, "77", []int{6}, ""},
		{6, "77aa", []int{6}, ""},
		{7, "", nil, "with process id 7; found 4 (run 5f0c11), 5 (run 5f0c11), 6 (run 77aa)"},
		{4, "77", nil, `"77" with process id 4; found`},
		{0, "8", nil, `whose id begins with "8"; found`},
	} {
		got, err := Pick(all, c.pid, c.run)
		var pids []int
		for _, p := range got {
			pids = append(pids, p.PID)
		}
		if c.err == "" && err != nil ||
			c.err != "" && (err == nil || !errors.Is(err, ErrNone) || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("Pick(pid %d, run %q) returned the wrong error: %v", c.pid, c.run, err)
		}
		if len(pids) != len(c.want) || len(pids) > 0 && pids[0] != c.want[0] {
			t.Errorf("Pick(pid %d, run %q) chose PIDs %v, want %v", c.pid, c.run, pids, c.want)
		}
	}
	if _, err := Pick(nil, 0, ""); !errors.Is(err, ErrNone) {
		t.Errorf("Pick() with no processes: error = %v; want ErrNone", err)
	}
}

func (f *fake) CanPause() error { return errors.New("only computes") }
func (f *fake) Pause(...string) { panic("paused although it can't") }

// A lender changes its server with each run. A List at that moment must not take the new one for a dead process.
func TestListKeepsTheNextServer(t *testing.T) {
	cache(t)
	first := serve(t, &fake{})
	sweep(filepath.Dir(first.file), func(address string) bool {
		first.Close()
		defer serve(t, &fake{})
		return listening(address)
	})
	list(t, 1)
}
