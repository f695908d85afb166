//go:build unix

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/cmd/shoal/internal/team"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/testnet"
)

// account is a user whose folders outlast the processes.
type account struct {
	t   *testing.T
	dir string
}

func newAccount(t *testing.T) account { return account{t, t.TempDir()} }

// start runs a command that takes --listen, on loopback.
func (u account) start(args ...string) *program {
	u.t.Helper()
	cmd := exec.Command(self(u.t), args...)
	if args[0] != "invite" {
		cmd.Args = append(cmd.Args, "--listen=127.0.0.1:0")
	}
	cmd.Dir = u.dir
	cmd.Env = append(os.Environ(), "HOME="+u.dir, "XDG_CONFIG_HOME="+u.dir, "XDG_CACHE_HOME="+u.dir)
	return begin(u.t, cmd)
}

// invite makes a team on loopback, and returns its link.
func (u account) invite() string {
	u.t.Helper()
	p := u.start("invite", "--team", "--listen=127.0.0.1:0")
	link := p.line(u.t, team.Prefix)
	p.says(u.t, "can read the data and the model of all")
	p.end(u.t, patient)
	return link
}

// up starts a run for the team that waits for one lender.
func (u account) up(name string, run *shoal.RunFile, flags ...string) *program {
	u.t.Helper()
	run.Name = name
	return u.start(append([]string{"up", writeRun(u.t, run), "--team", "--peers=2", "--page=none"}, flags...)...)
}

var logLine = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d  \PC+$`)

// logs is like says, and checks that all lines so far have a time, and no control character or secret.
func (p *program) logs(t *testing.T, text string, links ...string) string {
	t.Helper()
	return p.find(t, fmt.Sprintf("has %q in it", text), func(line string) bool {
		t.Helper()
		if t.Log(line); !logLine.MatchString(line) {
			t.Errorf("the log has the line %q", line)
		}
		checkNoSecret(t, line, links...)
		return strings.Contains(line, text)
	})
}

func checkNoSecret(t *testing.T, log string, links ...string) {
	t.Helper()
	for _, link := range links {
		l, err := peer.ParseLink(strings.Replace(link, team.Prefix, "shoal:", 1))
		if err != nil {
			t.Fatal(err)
		}
		for _, secret := range []string{link[12:60], l.Secret, l.Code()} {
			if strings.Contains(log, secret) {
				t.Errorf("the log has the secret %s: %.300s", secret, log)
			}
		}
	}
}

func idles(t *testing.T, lender *program, doing string) {
	t.Helper()
	lender.until(t, "it is "+doing, func(s *shoal.Status) bool { return strings.HasPrefix(s.Lending, doing) })
}

// One process serves sharded steps, islands, and a run that is paused and resumed. A new link ends it.
func TestLendServesRunAfterRun(t *testing.T) {
	parallel(t)
	owner, friend := newAccount(t), newAccount(t)
	link := owner.invite()
	if err := os.WriteFile(filepath.Join(friend.dir, "link"), []byte(link+"\nand the advice\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lender := friend.start("lend", "link", "--cores=1", "--name=attic", "--verbose")
	lender.logs(t, "waiting for a run")
	idles(t, lender, "waiting for a run")

	first := smallRun(6)
	first.About, first.By = "<b>logs</b> to %s JSON", "Ann"
	up := owner.up("one", first)
	links := []string{link, up.line(t, "shoal:")}
	lender.logs(t, `joining "one" by Ann: <b>logs</b> to %s JSON`, links...)
	lender.logs(t, "this machine has computed", links...)
	lender.logs(t, `"one" has finished`, links...)
	ends(t, undisturbed(t, 6), up)
	idles(t, lender, "waiting for a run")

	up = owner.up("two", islandRun(20))
	lender.logs(t, "computing islands for peer", links...)
	lender.logs(t, `"two" has finished`, links...)
	ends(t, runTestnet(t, testnet.Config{RunFile: islandRun(20), Peers: 1}).StateHash, up)

	kept := "--checkpoint=" + filepath.Join(owner.dir, "kept")
	up = owner.up("three", smallRun(1_000_000), kept, "--slow=50")
	links = append(links, up.line(t, "shoal:"))
	lender.until(t, "it trains", func(s *shoal.Status) bool { return s.Step > 1 && s.Name == "three" })
	pause := exec.Command(self(t), "pause")
	pause.Env = up.cmd.Env
	if out, err := pause.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	lender.logs(t, `"three" is paused`, links...)
	up.end(t, patient)
	up = owner.up("three", smallRun(1_000_000), kept, "--slow=50", "--resume")
	lender.logs(t, "with 2 peers", links...)

	lender.cmd.Process.Signal(syscall.SIGTERM)
	lender.logs(t, "stopped", links...)
	if code := lender.end(t, patient); code != exitOK {
		t.Errorf("exit code %d", code)
	}
	checkNoSecret(t, lender.stderr.String(), links...)
	up.until(t, "it goes on alone", func(s *shoal.Status) bool { return s.InView() == 1 && s.Stuck == "" })

	if renewed := owner.start("invite", "--team", "--new-links").line(t, team.Prefix); renewed == link {
		t.Error("the link is the same")
	}
	lender = friend.start("lend", link)
	if lender.refused(t, "the owner has ended this team link"); lender.cmd.ProcessState.ExitCode() != exitWrongInput {
		t.Error("systemd would restart it")
	}
	if log := strings.Join(lender.said(), "\n"); strings.Contains(log, "joining") {
		t.Error(log)
	}
}

// The owner's machine loses power in a run. It comes back with that run, and after another cut with a new one.
func TestLendOutlastsTheOwnersReboot(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	owner := newAccount(t)
	lender := newAccount(t).start("lend", owner.invite())
	defer func() { t.Log(strings.Join(lender.said(), "\n")) }()
	for _, run := range []*shoal.RunFile{smallRun(1_000_000), islandRun(1_000_000)} {
		run.Checkpoint.Every = 10
		kept := "--checkpoint=" + t.TempDir()
		for range 2 {
			up := owner.up("long", run, kept, "--resume", "--slow=20")
			now := up.until(t, "it trains", func(s *shoal.Status) bool { return s.Step > 0 })
			lender.until(t, "it is in this start", func(s *shoal.Status) bool {
				return s.RunID == now.RunID && s.Step > now.Step+20
			})
			up.cmd.Process.Kill()
			up.end(t, patient)
			lender.until(t, "it misses the owner", func(s *shoal.Status) bool { return s.Stuck+s.Lending != "" })
		}
		up := owner.up("short", smallRun(6))
		lender.logs(t, `"short" has finished`)
		ends(t, undisturbed(t, 6), up)
	}
}

func TestLendSaysWhyItSkips(t *testing.T) {
	tier.NeedLong(t)
	parallel(t)
	owner := newAccount(t)
	link, later := owner.invite(), time.Now().Add(2*time.Hour).Hour()
	run := islandRun(1_000_000)
	run.Model.Dim, run.Model.Depth = 256, 6
	up := owner.up("large", run)
	up.says(t, "your team's lenders can join")
	for flag, want := range map[string]string{
		fmt.Sprintf("--hours=%d-%d", later, later+1): fmt.Sprintf("resting until %d:00", later),
		"--memory=128MiB": `skipping "large" for now: memory: an island needs the whole model`,
	} {
		lender := newAccount(t).start("lend", link, flag)
		lender.logs(t, want)
		idles(t, lender, want)
		lender.cmd.Process.Kill()
	}
	up.cmd.Process.Kill()

	up = owner.up("wordy", smallRun(1_000_000), "--slow=20")
	small := newAccount(t).start("lend", link, "--max-download=1KiB")
	small.logs(t, `skipping "wordy": it needs a download of`)
	lender := newAccount(t).start("lend", link, "--max-download=2MiB")
	lender.logs(t, "with 2 peers")
	lender.logs(t, `skipping "wordy": it has used up the 2.00 MiB of --max-download`)
	s := up.until(t, "it goes on alone", func(s *shoal.Status) bool { return s.InView() == 1 && s.Stuck == "" })
	var sent int64
	for _, class := range s.Traffic {
		sent += class.Sent
	}
	if t.Logf("the owner has sent %d bytes", sent); sent < 1<<20 || sent > 3<<20 {
		t.Error("want about 2 MiB")
	}
}

func TestLendRefusesWrongInput(t *testing.T) {
	const id = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	link := team.Link{Owner: id, Secret: peer.NewSecret()}.String()
	for line, want := range map[string]string{
		"lend":                             "needs the link",
		"lend " + link[:50]:                "cut short",
		"lend " + link[len(team.Prefix):]:  "neither a link nor a file",
		"lend shoal:" + link[11:]:          "`shoal join` takes it",
		"lend " + link + " --hours 7":      "as in 22-7",
		"lend " + link + " --memory 64MiB": "at least 128 MiB",
		"lend " + link + " --cores=-1":     "--cores",
		"lend " + link + " --listen there": "--listen",
		"join " + link:                     "use `shoal lend LINK`",
		"daemon":                           "use `shoal lend`",
		"invite --new-links":               "add --team",
		"invite --team --for members":      "leave out",
		"train notes.txt --team":           "`shoal invite --team` makes one",
	} {
		code, _, stderr := command(t, strings.Fields(line)...)
		if code != exitWrongInput || !strings.Contains(stderr, want) || strings.Count(stderr, "\n") != 1 {
			t.Errorf("shoal %s: exit code %d, stderr %q, want %q", line, code, stderr, want)
		}
		checkNoSecret(t, stderr, link)
	}
}
