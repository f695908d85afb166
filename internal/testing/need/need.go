// Package need skips the tests that this machine can't run, so that none is skipped in silence: `make test` ends with a
// list of them, and says how to get what is missing. scripts/needs.sh prints that list, and knows the things by name.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// listVariable names the file that collects what was left out. Its value differs in each run of make, so Go's test
// cache never holds a package in which a test was skipped here.
const listVariable = "SHOAL_LEFT_OUT"

// Skip skips the test for lack of a thing. why is what showed that it is missing.
func Skip(t testing.TB, thing string, why any) {
	t.Helper()
	if list := os.Getenv(listVariable); list != "" {
		test, _, _ := strings.Cut(t.Name(), "/")
		if err := add(list, thing+"\t"+test+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	t.Skipf("needs %s: %v", thing, why)
}

// add appends a line in one write, because the tests of several packages run at once.
func add(list, line string) error {
	f, err := os.OpenFile(list, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return fmt.Errorf("$%s: %w", listVariable, err)
	}
	defer f.Close()
	_, err = f.WriteString(line)
	return err
}

// Program returns the path of a program, or skips the test.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Skip(t, name, err)
	}
	return path
}

// Root skips the test unless it runs as root.
func Root(t testing.TB) {
	t.Helper()
	if id := os.Geteuid(); id != 0 {
		Skip(t, "root", fmt.Sprint("this is user ", id))
	}
}
