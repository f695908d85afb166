package wire

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// process is a child that answers lines of JSON with lines of JSON. It is not safe for concurrent use.
type process struct {
	name string
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *json.Decoder
}

// start starts a program, which errors refer to by name. Cancelling ctx or calling close ends it.
func start(ctx context.Context, name string, env []string, program string, args ...string) (*process, error) {
	p := &process{name: name, cmd: exec.CommandContext(ctx, program, args...)}
	p.cmd.Env, p.cmd.Stderr = env, os.Stderr
	var err error
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(bufio.NewReader(out))
	return p, p.cmd.Start()
}

// startSelf starts this program in a role.
func startSelf(ctx context.Context, role string, args ...string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return start(ctx, role, os.Environ(), self, append([]string{"wire", "-page", "-", "-role", role}, args...)...)
}

// close closes the process's input and waits for it to exit.
func (p *process) close() error { return errors.Join(p.in.Close(), p.cmd.Wait()) }

func (p *process) send(v any) error {
	if err := json.NewEncoder(p.in).Encode(v); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

func (p *process) receive(v any) error {
	if err := p.out.Decode(v); err != nil {
		return fmt.Errorf("%s has ended: %w", p.name, err)
	}
	return nil
}
