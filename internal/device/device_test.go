package device

import "testing"

func TestParse(t *testing.T) {
	for _, c := range []struct {
		name, kind string
		gpu        int
	}{
		{"", Auto, -1}, {"auto", Auto, -1}, {"cpu", CPU, -1}, {"cuda", CUDA, -1}, {"cuda:0", CUDA, 0}, {"cuda:12", CUDA, 12},
	} {
		if kind, gpu, err := parse(c.name); kind != c.kind || gpu != c.gpu || err != nil {
			t.Errorf("%q is %q, %d, %v", c.name, kind, gpu, err)
		}
	}
	for _, name := range []string{"gpu", "CUDA", "cuda:", "cuda:x", "cuda:-1", "cpu:0", "auto:1", ":1", "cuda:1:2"} {
		if Check(name) == nil {
			t.Errorf("%q is allowed", name)
		}
	}
}

// A GPU is locked by its UUID. Other processes are kept out until this process has closed all its locks.
func TestTake(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	defer func(self string) { process = self }(process)
	first, err := take("a")
	again, err1 := take("a")
	if err != nil || err1 != nil {
		t.Fatal(err, err1)
	}
	first.close()
	process = "another"
	if h, err := take("a"); err == nil {
		h.close()
		t.Error("two processes hold one GPU")
	}
	for _, uuid := range []string{"b", "a"} {
		h, err := take(uuid)
		if err != nil {
			t.Errorf("GPU %s: %v", uuid, err)
		}
		h.close()
		again.close()
	}
}
