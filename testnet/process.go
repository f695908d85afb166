package testnet

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"shoal/internal/setting"
)

// killAfter is how long a process may take to exit before it is killed.
const killAfter = 3 * time.Second

// maxStderrLine is the length in bytes at which a line of a child's standard error is truncated.
const maxStderrLine = 4096

// process is one peer.
type process struct {
	peer  int // from 1, as users count
	cmd   *exec.Cmd
	stdin io.WriteCloser // closing it ends the process

	stderr stderrLog     // what it wrote on standard error
	exited chan struct{} // closed once it has exited and all its output was read
	err    error         // how it ended; read after exited
	broken error         // error from decoding its events; read after exited
	killed bool          // by stop or kill
	frozen bool          // by SIGSTOP
}

// start runs program with args. A single goroutine passes each event to tell.
func start(peer int, program string, args []string, verbose io.Writer, tell func(event)) (*process, error) {
	p := &process{peer: peer, cmd: exec.Command(program, args...), exited: make(chan struct{})}
	p.stderr = stderrLog{peer: peer, copy: verbose}
	p.cmd.Stderr = &p.stderr
	setProcessGroup(p.cmd)
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("testnet: peer %d: %w", peer, err)
	}
	p.stdin = stdin
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("testnet: peer %d: %w", peer, err)
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("testnet: start peer %d: %w", peer, err)
	}
	go func() { // runs until the process exits; stop waits for it
		p.broken = readEvents(stdout, tell)
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

func readEvents(r io.Reader, tell func(event)) error {
	d := json.NewDecoder(bufio.NewReader(r))
	for {
		var e event
		if err := d.Decode(&e); err != nil {
			io.Copy(io.Discard, r) // or the process would block on its output
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		tell(e)
	}
}

// say sends a command to the process (see Pauses). It does nothing if the process has exited.
func (p *process) say(line string) { _, _ = io.WriteString(p.stdin, line+"\n") }

// kill ends the process as a power cut would.
func (p *process) kill() {
	p.killed = true
	killGroup(p.cmd)
}

// stop ends the process and waits for it. It tries a graceful exit first, unless the process is suspended.
func (p *process) stop() {
	p.stdin.Close()
	if p.frozen {
		p.kill()
	}
	t := time.NewTimer(killAfter)
	defer t.Stop()
	select {
	case <-p.exited:
	case <-t.C:
		p.kill()
		<-p.exited
	}
}

// failure returns why an exited process failed, or nil. sudden is true if it died without reporting an error itself.
func (p *process) failure() (err error, sudden bool) {
	who := fmt.Sprintf("testnet: peer %d (pid %d)", p.peer, p.cmd.Process.Pid)
	crash, last := p.stderr.cause()
	switch {
	case p.err == nil && p.broken == nil:
		return nil, false
	case p.err == nil:
		return fmt.Errorf("%s sent an invalid event: %w", who, p.broken), true
	case strings.Contains(crash, "out of memory"):
		return fmt.Errorf("%s ran out of memory: "+
			"use fewer peers, a smaller model, or more memory (ulimit -v limits it, too)", who), true
	case crash != "":
		return fmt.Errorf("%s crashed, %s: %s", who, setting.ShowLogs, crash), true
	case !p.cmd.ProcessState.Exited():
		return fmt.Errorf("%s was ended by %w", who, p.err), !p.killed
	case last == "":
		return fmt.Errorf("%s exited without a message: %w", who, p.err), false
	}
	return fmt.Errorf("%s: %s", who, strings.TrimPrefix(last, "shoal: ")), false
}

// stderrLog receives a process's standard error. It keeps the lines that may explain a failure and copies all to a log.
type stderrLog struct {
	peer int
	copy io.Writer

	mu          sync.Mutex
	part        []byte // the unfinished line
	last, panic string
}

func (s *stderrLog) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range b {
		if c != '\n' {
			if len(s.part) < maxStderrLine {
				s.part = append(s.part, c)
			}
			continue
		}
		s.line(strings.TrimRight(string(s.part), "\r"))
		s.part = s.part[:0]
	}
	return len(b), nil
}

func (s *stderrLog) line(text string) {
	if s.copy != nil {
		fmt.Fprintf(s.copy, "peer %d: %s\n", s.peer, text)
	}
	if s.panic == "" && (strings.HasPrefix(text, "panic:") || strings.HasPrefix(text, "fatal error:")) {
		s.panic = text
	}
	if strings.TrimSpace(text) != "" {
		s.last = text
	}
}

// cause returns the first line of a crash, if there was one, and the last line written.
func (s *stderrLog) cause() (crash, last string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.part) > 0 {
		return s.panic, string(s.part)
	}
	return s.panic, s.last
}
