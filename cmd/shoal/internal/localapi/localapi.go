// Package localapi lets a user's other processes query and control a running peer. The peer serves HTTP on a loopback
// port. It writes the port and a secret token to a file with mode 0600 in the user's cache folder. Every request must
// carry the token.
//
//	s, err := localapi.Serve(source)    // in the process that trains
//	defer s.Close()
//	list, err := localapi.List()        // in another process
//	st, err := list[0].Status(ctx)
package localapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"shoal/internal/durable"
	"shoal/internal/userdir"
	"shoal/status"
)

// Source is the running peer that a Server exposes.
type Source interface {
	Status() status.Status
	Recover(ctx context.Context) error
	Readmit(ctx context.Context, peer string) error
	CanPause() error
	Pause(dirs ...string)
}

// Inviter is a Source through which others can join.
type Inviter interface {
	Invitation() (Invitation, error)
}

// Invitation holds what all the links that lead through one peer are made from. It is as secret as the run.
type Invitation struct {
	Link       string   `json:"link"`       // the members'
	Short      string   `json:"short"`      // CODE@HOST:PORT, or empty
	LAN        string   `json:"lan"`        // the run's name on the local network, or empty
	Pages      []string `json:"pages"`      // the page's addresses, without a code
	Volunteers string   `json:"volunteers"` // trust.volunteers of the run file

	OnlyWatch bool `json:"only_watch"` // the page lacks the browser's peer
}

// ErrNoInvitation is the answer of a peer through which nobody can join.
var ErrNoInvitation = errors.New("nobody can join through this peer, which only computes or is not in a run yet: " +
	"ask on a member's machine")

// Dir returns the folder that holds one file per process. The folder may not exist.
func Dir() (string, error) {
	dir, err := userdir.Running.Path()
	if err != nil {
		return "", fmt.Errorf("no cache folder: %w", err)
	}
	return dir, nil
}

// put writes p's file into Dir, which is private to the user. It retries because another process may be removing Dir.
func put(p *Process) (file string, err error) {
	dir, err := Dir()
	if err != nil {
		return "", err
	}
	file = filepath.Join(dir, fileName(p.PID))
	for range putTries {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return "", fmt.Errorf("no cache folder: %w", err)
		}
		if err = p.write(file); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return file, err
}

const putTries = 3

// take removes the file and any folders that become empty, so that a run leaves nothing behind.
func take(file string) error {
	err := remove(file)
	running := filepath.Dir(file)
	shoal := filepath.Dir(running)
	// A new account has no ~/.cache. A folder of any other name is the system's, or the user has chosen it.
	if cache := filepath.Dir(shoal); durable.RemoveEmpty(running) && durable.RemoveEmpty(shoal) &&
		filepath.Base(cache) == ".cache" {
		durable.RemoveEmpty(cache)
	}
	return err
}

// remove is like os.Remove, but a missing file is not an error.
func remove(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
