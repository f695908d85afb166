package localapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/durable"
)

// Process describes a running peer. It is the content of the peer's file in Dir.
type Process struct {
	PID     int       `json:"pid"`
	Host    string    `json:"host"` // a home folder may be shared by several machines
	RunID   string    `json:"run_id"`
	Name    string    `json:"name"` // the run's name
	Started time.Time `json:"started"`
	Address string    `json:"address"` // on the loopback interface, host:port
	Token   string    `json:"token"`
}

const (
	maxFile  = 16 << 10 // bytes
	maxFiles = 4096     // files that List examines
)

func fileName(pid int) string { return strconv.Itoa(pid) + ".json" }

// hostname returns this machine's name, or "".
func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}

// write creates the file atomically and makes it readable only by the user.
func (p *Process) write(file string) error {
	if old, err := read(file); err == nil && old.Host != p.Host {
		return fmt.Errorf("%s belongs to a process on %.60q, which shares this folder", file, old.Host)
	}
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	half := file + ".new"
	if err := remove(half); err != nil { // a leftover from a dead process may have the wrong mode
		return err
	}
	f, err := os.OpenFile(half, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err = errors.Join(err, f.Close()); err == nil {
		err = durable.Rename(half, file)
	}
	if err != nil {
		os.Remove(half)
	}
	return err
}

// read parses a process's file.
func read(file string) (p Process, err error) {
	f, err := os.Open(file)
	if err != nil {
		return p, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err == nil && fileName(p.PID) != filepath.Base(file) {
		err = fmt.Errorf("%s describes process %d", file, p.PID)
	}
	return p, err
}

// List returns the user's running peers on this machine, oldest first. It removes the files of dead processes.
func List() ([]Process, error) {
	dir, err := Dir()
	if err != nil {
		return nil, err
	}
	return sweep(dir, listening), nil
}

// sweep removes the files of this machine's dead processes and returns the live processes.
func sweep(dir string, listening func(address string) bool) (living []Process) {
	entries, _ := os.ReadDir(dir) // no folder means no processes
	here := hostname()
	for _, e := range entries[:min(len(entries), maxFiles)] {
		pid, err := strconv.Atoi(strings.TrimSuffix(e.Name(), ".json"))
		if err != nil || pid <= 0 || e.Name() != fileName(pid) {
			continue
		}
		file := filepath.Join(dir, e.Name())
		p, err := read(file)
		switch {
		case err == nil && p.Host != here:
		case !alive(pid):
			remove(file) // if this fails, the next sweep tries again
		case err == nil && !listening(p.Address):
			// A Server removes its file before it stops listening. Any other file is from that process's next Server.
			if now, err := read(file); err == nil && now.Token == p.Token {
				remove(file)
			}
		case err == nil:
			living = append(living, p)
		}
	}
	slices.SortFunc(living, func(a, b Process) int { return a.Started.Compare(b.Started) })
	return living
}

// listening reports whether something listens at address, which detects a reused process id. A suspended process counts
// as listening.
func listening(address string) bool {
	c, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return os.IsTimeout(err)
	}
	c.Close()
	return true
}
