package localapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"shoal/status"
)

const maxAnswer = 4 << 20 // bytes

// ErrNone is wrapped by Pick when no process matches.
var ErrNone = errors.New("none of your processes on this machine is in a run")

// Pick returns the processes whose run id starts with run and whose process id is pid. A pid of 0 matches any process.
// Pick fails if none matches. A lender that is in no run counts only if no other process does.
func Pick(list []Process, pid int, run string) ([]Process, error) {
	if len(list) == 0 {
		return nil, ErrNone
	}
	var fit []Process
	for _, p := range list {
		if (pid == 0 || p.PID == pid) && strings.HasPrefix(p.RunID, strings.ToLower(run)) {
			fit = append(fit, p)
		}
	}
	idle := func(p Process) bool { return p.RunID == "" }
	switch inRuns := slices.DeleteFunc(slices.Clone(fit), idle); {
	case len(inRuns) > 0:
		return inRuns, nil
	case len(fit) > 0:
		return fit, nil
	case pid != 0 && run == "":
		return nil, fmt.Errorf("%w with process id %d; found %s", ErrNone, pid, others(list))
	case pid != 0:
		return nil, fmt.Errorf("%w %.40q with process id %d; found %s", ErrNone, run, pid, others(list))
	}
	return nil, fmt.Errorf("%w whose id begins with %.40q; found %s", ErrNone, run, others(list))
}

// others names a few processes, as "4242 (run 5f0c9a9a)".
func others(list []Process) string {
	const most = 4
	var names []string
	for _, p := range list[:min(len(list), most)] {
		names = append(names, fmt.Sprintf("%d (run %.8s)", p.PID, p.RunID))
	}
	if len(list) > most {
		names = append(names, fmt.Sprintf("%d more", len(list)-most))
	}
	return strings.Join(names, ", ")
}

// Status returns the status of the process's run.
func (p *Process) Status(ctx context.Context) (status.Status, error) {
	return ask[status.Status](ctx, p, http.MethodGet, statusPath)
}

// Invitation returns the ways to join the run through the process.
func (p *Process) Invitation(ctx context.Context) (Invitation, error) {
	return ask[Invitation](ctx, p, http.MethodGet, invitePath)
}

// Recover tells the process to recover its run and returns the new status.
func (p *Process) Recover(ctx context.Context) (status.Status, error) {
	return ask[status.Status](ctx, p, http.MethodPost, recoverPath)
}

// Pause tells the process to pause its run. It doesn't wait for that.
func (p *Process) Pause(ctx context.Context) (status.Status, error) {
	return ask[status.Status](ctx, p, http.MethodPost, pausePath)
}

// Readmit tells the process to lift the ban on a peer.
func (p *Process) Readmit(ctx context.Context, peer string) error {
	_, err := ask[status.Status](ctx, p, http.MethodPost, readmitPath+url.PathEscape(peer))
	return err
}

// transport ignores proxy settings in the environment, because all requests go to loopback.
var transport = &http.Transport{Proxy: nil, DisableKeepAlives: true}

// ask sends one request. The address comes from a file, so ask checks that it is local before sending the token.
func ask[T any](ctx context.Context, p *Process, method, path string) (st T, err error) {
	if host, _, err := net.SplitHostPort(p.Address); err != nil || !net.ParseIP(host).IsLoopback() {
		return st, fmt.Errorf("process %d: %.60q is not an address of this machine", p.PID, p.Address)
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+p.Address+path, nil)
	if err != nil {
		return st, fmt.Errorf("process %d: %w", p.PID, err)
	}
	r.Header.Set("Authorization", "Bearer "+p.Token)
	answer, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return st, fmt.Errorf("process %d does not answer, it may be stopped", p.PID)
		}
		return st, fmt.Errorf("process %d does not answer: %w", p.PID, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return st, fmt.Errorf("process %d: %w", p.PID, err)
	}
	if answer.StatusCode != http.StatusOK {
		var f failure
		if json.Unmarshal(text, &f) != nil || f.Error == "" {
			f.Error = answer.Status
		}
		return st, fmt.Errorf("process %d: %s", p.PID, f.Error)
	}
	if err := json.Unmarshal(text, &st); err != nil {
		return st, fmt.Errorf("process %d sent an unexpected answer (another version of shoal?): %w", p.PID, err)
	}
	return st, nil
}
