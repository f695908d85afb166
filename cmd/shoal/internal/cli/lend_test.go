package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"shoal/cmd/shoal/internal/team"
	"shoal/internal/testing/need"
	"shoal/peer"
)

func TestLogHidesEveryFormOfALink(t *testing.T) {
	l := peer.Link{Peer: "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN", Run: peer.NewSecret(),
		Secret: peer.NewSecret()}
	for _, form := range []string{l.String(), l.String()[:60], l.Invitation(), l.Invitation()[:50], l.Code(),
		team.Link{Owner: l.Peer, Secret: l.Secret}.String()} {
		if got := hideSecrets("shoal: try shoal join " + form + "@host:1"); got != "shoal: try shoal join [secret]@host:1" {
			t.Errorf("%s becomes %q", form, got)
		}
	}
}

// The unit in docs/lend.md is valid, and its command line is one that `shoal lend` takes.
func TestLendUnit(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/lend.md")
	if err != nil {
		t.Fatal(err)
	}
	_, unit, _ := strings.Cut(string(page), "```ini\n")
	unit, _, _ = strings.Cut(unit, "```")
	_, start, _ := strings.Cut(unit, "\nExecStart=")
	start, _, _ = strings.Cut(start, "\n")
	cmd, args, err := new(app).root().Find(strings.Fields(start)[1:])
	if err != nil || cmd.Name() != "lend" || cmd.ParseFlags(args) != nil {
		t.Errorf("ExecStart=%s: %v", start, err)
	}
	if !strings.Contains(unit, fmt.Sprintf("\nRestartPreventExitStatus=%d\n", exitWrongInput)) {
		t.Error("an ended link would be tried again and again")
	}
	if testing.Short() {
		t.Skip("starts systemd-analyze")
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "shoal-lend.service")
	unit = strings.Replace(unit, strings.Fields(start)[0], need.Program(t, "sh"), 1) // it checks that the program exists
	if err := os.WriteFile(file, []byte(unit), 0o600); err != nil {
		t.Fatal(err)
	}
	verify := exec.Command(need.Program(t, "systemd-analyze"), "--user", "--man=no", "verify", file)
	verify.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+dir)
	if out, err := verify.CombinedOutput(); err != nil || strings.Contains(string(out), "shoal-lend") {
		t.Errorf("systemd-analyze: %v: %s", err, out)
	}
}
