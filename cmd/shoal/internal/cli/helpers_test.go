package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"shoal/internal/testing/usercache"
)

func TestMain(m *testing.M) {
	BuildsPeer = false
	if os.Getenv(asProgram) != "" { // a mistake in a test must not make testnet start these tests again
		Main()
	}
	os.Setenv(asProgram, "1")
	os.Setenv(noPortMapping, "1") // tests leave the real router alone
	usercache.Run(m)
}

const asProgram = "SHOAL_TEST_AS_PROGRAM"

func has(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q is not in %q", want, text)
	}
}

// ask runs a command and checks its exit code, and that it prints at most one line on stderr.
func ask(t *testing.T, wantCode int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	if code := Run(t.Context(), args, strings.NewReader("y\n"), &out, &err); code != wantCode {
		t.Errorf("%q: exit code %d, want %d; stderr %s", args, code, wantCode, err.String())
	}
	if strings.Count(err.String(), "\n") > 1 {
		t.Errorf("%q: stderr is %q", args, err.String())
	}
	return out.String(), err.String()
}
