package e2e

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"shoal"
	"shoal/internal/testing/hubtest"
	"shoal/internal/testing/need"
	"shoal/internal/testing/reftest"
	"shoal/internal/testing/termtest"
	"shoal/internal/testing/tier"
)

// A user has a home folder with nothing in it, and no other programs.
type user struct {
	t    *testing.T
	home string
}

func newUser(t *testing.T) user { return user{t, t.TempDir()} }

// A window is the program in a pseudo-terminal of 80x24.
type window struct {
	t        *testing.T
	keyboard *os.File
	cmd      *exec.Cmd
	changed  chan struct{} // closed when the program has exited

	mu  sync.Mutex
	out []byte
}

// types starts the program in a new window.
func (u user) types(args ...string) *window {
	t := u.t
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, "pseudo-terminals", err.Error())
	}
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	fd := int(master.Fd())
	check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	check(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	defer tty.Close()
	cmd := exec.Command(self(t), args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = u.home, tty, tty, tty
	cmd.Env = []string{"HOME=" + u.home, "PATH=" + u.home, "TERM=xterm", noPortMapping + "=1",
		asProgram + "=" + os.Getenv(asProgram), "HF_HUB_OFFLINE=" + os.Getenv("HF_HUB_OFFLINE"),
		"HF_ENDPOINT=" + os.Getenv("HF_ENDPOINT")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	check(cmd.Start())
	w := &window{t: t, keyboard: master, cmd: cmd, changed: make(chan struct{}, 1)}
	go func() {
		defer close(w.changed)
		defer cmd.Wait()
		for b := make([]byte, 4096); ; {
			n, err := master.Read(b)
			if err != nil {
				return
			}
			w.mu.Lock()
			w.out = append(w.out, b[:n]...)
			w.mu.Unlock()
			select {
			case w.changed <- struct{}{}:
			default:
			}
		}
	}()
	t.Cleanup(func() {
		cmd.Process.Kill()
		for range w.changed {
		}
		master.Close()
	})
	return w
}

func (w *window) output() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(w.out)
}

// shows waits until the screen matches a pattern, and returns the last submatch.
func (w *window) shows(pattern string) string {
	w.t.Helper()
	re, timeout := regexp.MustCompile(pattern), time.After(patient)
	for open := true; ; {
		shown := termtest.Visible(w.output())
		if m := re.FindStringSubmatch(shown); m != nil {
			return m[len(m)-1]
		}
		if !open {
			w.t.Fatalf("the screen never shows %s:\n%s", pattern, shown)
		}
		select {
		case _, open = <-w.changed:
		case <-timeout:
			open = false
		}
	}
}

// ends waits for an exit code, and returns all that the window has shown.
func (w *window) ends(code int) string {
	w.t.Helper()
	timeout := time.AfterFunc(patient, func() { w.cmd.Process.Kill() })
	defer timeout.Stop()
	for range w.changed {
	}
	all := strings.Join(termtest.Rows(w.output(), 80), "\n")
	if got := w.cmd.ProcessState.ExitCode(); got != code {
		w.t.Fatalf("exit code %d, want %d:\n%s", got, code, all)
	}
	if strings.Contains(all, "␛") || !utf8.ValidString(w.output()) {
		w.t.Errorf("a control character has reached the terminal:\n%s", all)
	}
	return all
}

var onThisMachine = []string{"--listen", "127.0.0.1:0", "--cores", "1"}

const pinnedLink = `(?m)^invite +(http://\S+)\n`

// A name and a spreadsheet are enough for a model that gives the right answer. Nobody is waited for.
func TestOneCommand(t *testing.T) {
	tier.NeedFull(t)
	hubtest.New(t).PutFolder(tinyName, downloaded(t, "llama"))
	u := newUser(t)
	saveAs(t, u.home, "chats.csv", "question,answer\n"+strings.Repeat("hi,Ahoy\n", 40))
	w := u.types(slices.Concat([]string{"train", "chats.csv", "--from", tinyName, "--about", "Greets sailors",
		"--steps", "150"}, onThisMachine)...)
	w.shows(`(?m)^try it `)
	w.keyboard.WriteString("hi\n\x04")
	all := w.ends(exitOK)
	if !regexp.MustCompile(`(?s)method +LoRA.*step 150/150.*state hash.*Ahoy\n`).MatchString(all) ||
		strings.Contains(all, "peers") {
		t.Error(all)
	}
	if got := u.types("chat", "chats", "--prompt", "hi").ends(exitOK); strings.TrimSpace(got) != "Ahoy" {
		t.Errorf("the answer is %q", got)
	}
}

// The same with the README's command and question.
func TestReferenceLoRADemoInOneCommand(t *testing.T) {
	const name = "HuggingFaceTB/SmolLM2-135M-Instruct"
	folder := reftest.Model(t, "SmolLM2-135M-Instruct")
	hubtest.New(t).PutFolder(name, folder)
	u := newUser(t)
	chats, err := os.ReadFile(logChats[len("chat:"):])
	if err != nil {
		t.Fatal(err)
	}
	saveAs(t, u.home, "log.jsonl", string(chats))
	w := u.types("train", "log.jsonl", "--from", name, "--about", "Turns harbor logs into JSON", "--steps", "30",
		"--listen", "127.0.0.1:0")
	for tens := 1; tens < 3; tens++ {
		w.shows(fmt.Sprintf(`%s(?s:.*)step [%d-9]\d/30`, pinnedLink, tens))
	}
	w.shows(`(?m)^try it `)
	w.keyboard.WriteString("Pier 3, 23:51: Isolde (tanker, Stavanger), crew of 25.\n\x04")
	w.ends(exitOK)
	has(t, w.output(), // the screen breaks the answer into two rows
		`{"ship": "Isolde", "type": "tanker", "from": "Stavanger", "crew": 25, "pier": 3, "time": "23:51"}`)
}

// A friend enters a run that is under way by the link on the screen. What either of them writes stays text.
func TestFriendEntersLater(t *testing.T) {
	tier.NeedFull(t)
	const hostile = "<b>\x1b]0;title\a\x1b[2J\u009b31m"
	hubtest.New(t).PutFolder(tinyName, downloaded(t, "llama"))
	owner, friend := newUser(t), newUser(t)
	var table strings.Builder
	rows := csv.NewWriter(&table)
	rows.WriteAll(append([][]string{{"question", "answer"}}, slices.Repeat([][]string{{"q" + hostile, hostile}}, 40)...))
	saveAs(t, owner.home, "chats.csv", table.String())
	train := slices.Concat([]string{"train", "chats.csv", "--from", tinyName, "--steps", "100000"}, onThisMachine)
	w := owner.types(append(train, "--about", "About <i>this</i>", "--preview", hostile)...)
	link := w.shows(pinnedLink + `(?s:.*)step \d+/100000 .* 1 peer`)
	has(t, owner.types("invite").ends(exitOK), "members     "+link)
	guest := friend.types(append([]string{"join", link, "--name", "<b>laptop"}, onThisMachine...)...)
	guest.shows(`step \d+/100000 .* 2 peers`)
	w.shows(regexp.QuoteMeta(link) + `(?s:.*)step \d+/100000 .* 2 peers`)
	has(t, friend.types("invite", "--for", "members").ends(exitOK), "shoal:")
	owner.types("status").ends(exitOK)
	w.keyboard.WriteString("\x03")
	w.ends(exitInterrupted)
	has(t, w.output(), `--preview $'<b>\033]0;title\007\033[2J\302\23331m'`)
	guest.ends(exitInterrupted)

	for _, flag := range []string{"--about", "--by", "--name"} {
		has(t, owner.types(append(train, flag, hostile)...).ends(exitWrongInput), flag[2:])
	}
	w = owner.types(append(train, "--about", "Something else")...)
	w.shows(regexp.QuoteMeta(link) + `(?s:.*)step \d+/100000`)
	if got := statusOf(owner).About; got != "Something else" {
		t.Errorf("the run has gone on with the text %q", got)
	}
}

func statusOf(u user) (s shoal.Status) {
	u.t.Helper()
	w := u.types("status", "--json")
	w.ends(exitOK)
	if err := json.Unmarshal([]byte(w.output()), &s); err != nil {
		u.t.Fatal(err)
	}
	return s
}

// With --peers a run waits, and says for how many. If it takes volunteers, the screen has only their link.
func TestWaitingOnATerminal(t *testing.T) {
	tier.NeedFull(t)
	for _, public := range []bool{false, true} {
		run, label, role := smallRun(40), "invite", "member"
		if run.Train.EvalEvery = 10; public {
			run.SetIslands(2)
			run.Trust.Volunteers, label, role = "unchecked", "volunteers", "volunteer"
		}
		owner := newUser(t)
		w := owner.types(append([]string{"up", writeRun(t, run), "--peers", "2"}, onThisMachine...)...)
		link := w.shows(`(?m)^` + label + ` +(http://\S+)\n(?s:.*)1 of 2 peers, waiting [1-9]\d* s for 1 more to join`)
		has(t, owner.types("status").ends(exitOK), "now       waiting for 1 more peer to join")
		has(t, owner.types("invite", "--for", role).ends(exitOK), link)
		if n := strings.Count(strings.Join(termtest.Rows(w.output(), 80), "\n"), "#"); n != 1 {
			t.Errorf("the screen has %d links:\n%s", n, termtest.Visible(w.output()))
		}
		guest := newUser(t).types(append([]string{"join", link}, onThisMachine...)...)
		has(t, w.ends(exitOK), "state hash")
		guest.ends(exitOK)
	}
}
