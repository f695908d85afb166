package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/internal/testing/usercache"
	"shoal/status"
)

// aRun is a fake run that can be recovered once.
type aRun struct{ st status.Status }

func (r *aRun) Status() status.Status { return r.st }

func (r *aRun) Recover(context.Context) error {
	if r.st.Generation > 0 {
		return errors.New("once is enough")
	}
	r.st.Generation++
	return nil
}

func (r *aRun) Readmit(_ context.Context, peer string) error {
	r.st.Banned = slices.DeleteFunc(r.st.Banned, func(b status.Ban) bool { return b.Peer == peer })
	return nil
}

func (r *aRun) CanPause() error { return nil }
func (r *aRun) Pause(...string) { r.st.Stuck = "paused" }

func TestStatusAndRecover(t *testing.T) {
	usercache.Own(t)
	for _, name := range []string{"status", "recover"} {
		_, line := ask(t, exitFailed, name)
		has(t, line, "none of your processes on this machine is in a run")
	}
	r := &aRun{status.Status{RunID: "5f0c9a", Name: "digits", PID: os.Getpid(), Step: 7, Steps: 9,
		Members: []status.Member{{Peer: "me", Rank: 0}, {Peer: "other", Rank: 1}}}}
	s, err := localapi.Serve(r)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	text, _ := ask(t, exitOK, "status")
	has(t, text, "run       digits")
	text, _ = ask(t, exitOK, "status", "5F0", "--json")
	var got shoal.Status
	if err := json.Unmarshal([]byte(text), &got); err != nil || got.Step != 7 || len(got.Members) != 2 {
		t.Errorf("%+v, %v", got, err)
	}
	_, line := ask(t, exitFailed, "status", "77")
	has(t, line, fmt.Sprintf(`whose id begins with "77"; found %d (run 5f0c9a)`, os.Getpid()))
	_, line = ask(t, exitFailed, "recover", "--yes")
	has(t, line, "not stuck")

	r.st.Stuck = "2 of 3 voters are gone"
	text, line = ask(t, exitWrongInput, "recover")
	has(t, text, "2 of 3 voters are gone")
	has(t, line, "pass --yes")
	if r.st.Generation > 0 {
		t.Error("it recovered without confirmation")
	}
	text, _ = ask(t, exitOK, "recover", "--yes", "--pid", fmt.Sprint(os.Getpid()))
	has(t, text, "continues with 2 peers, in generation 1 of its log")
	_, line = ask(t, exitFailed, "recover", "--yes")
	has(t, line, "not recovered")
	has(t, line, "once is enough")
}

// With several processes, the user is asked to choose one.
func TestSeveralProcesses(t *testing.T) {
	list := []localapi.Process{{PID: 4, RunID: "5f0c", Name: "digits"}, {PID: 5, RunID: "77aa", Name: "text"}}
	var out bytes.Buffer
	a := &app{stdout: &out}
	if err := a.printProcesses(list, false); err != nil {
		t.Fatal(err)
	}
	has(t, out.String(), "4    5f0c  digits")
	has(t, out.String(), "`shoal status --pid 4`")
	err := a.printProcesses(list, true)
	if !errors.As(err, &wrongInput{}) {
		t.Errorf("as JSON: %v", err)
	}
	has(t, err.Error(), "choose one with --pid: 4, 5")
}

func TestAgreed(t *testing.T) {
	for line, want := range map[string]bool{"y\n": true, " YES ": true, "": false, "\n": false, "n": false, "yup": false} {
		if agreed(line) != want {
			t.Errorf("%q: %v", line, !want)
		}
	}
}

// An unusable --metrics address is reported before the run starts.
func TestMetricsAddress(t *testing.T) {
	const file = "../../../../examples/small.yaml"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, addr := range []string{"nonsense", "127.0.0.1:99999", l.Addr().String()} {
		_, line := ask(t, exitWrongInput, "up", file, "--metrics", addr)
		has(t, line, "--metrics: ")
	}
}

func TestReadmit(t *testing.T) {
	usercache.Own(t)
	s, err := localapi.Serve(&aRun{status.Status{RunID: "5f0c",
		Members: []status.Member{{Peer: "quick", Owned: 1}, {Peer: "slow", Rank: 1, Standby: true}},
		Banned: []status.Ban{{Peer: "12D3KooWaaaaaaa1", Reason: "it got NaN"},
			{Peer: "12D3KooWbbbbbbb1", Reason: "it lied"}}}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"status", exitOK, "it got NaN\n          to lift the ban: shoal readmit aaaaaaa1"},
		{"status", exitOK, "slow  learner  standing by"},
		{"readmit", exitWrongInput, "needs the id of a banned peer"},
		{"readmit 1", exitWrongInput, "give more of the id"},
		{"readmit quick", exitWrongInput, "is not banned; banned peers: …aaaaaaa1, …bbbbbbb1"},
		{"readmit …aaaaaaa1", exitOK, "peer …aaaaaaa1 may join again"},
		{"readmit 12D3KooWbbbbbbb1", exitOK, "peer …bbbbbbb1 may join again"},
		{"readmit bbbbbbb1", exitWrongInput, "nobody is banned"},
	} {
		stdout, stderr := ask(t, c.code, strings.Fields(c.args)...)
		has(t, stdout+stderr, c.want)
	}
}
