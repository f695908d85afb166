package shoal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/device"
	"shoal/kernel/cpu/gemm"
	"shoal/peer"
	log "shoal/swarm/member"
)

const (
	// MaxPeers is the maximum number of members in a run. More would need a two-dimensional mesh instead of direct
	// exchange.
	MaxPeers = log.MaxMembers

	minMemory = 1 << 20 // bytes
	maxCores  = 4096
)

// ConfigError reports an invalid setting.
type ConfigError struct {
	// Field is the setting's name in lower case. It is empty if the fault is in the run file or in several settings.
	Field string
	Err   error
}

func (e *ConfigError) Error() string {
	if e.Field == "" {
		return e.Err.Error()
	}
	return e.Field + ": " + e.Err.Error()
}

func (e *ConfigError) Unwrap() error { return e.Err }

// configError marks err as a mistake in the caller's settings, unless ctx was cancelled or err is already marked.
func configError(ctx context.Context, err error) error {
	var wrong *ConfigError
	if ctx.Err() != nil || errors.As(err, &wrong) {
		return err
	}
	return &ConfigError{Err: err}
}

// Check validates c as far as possible without opening anything. It returns a *ConfigError or nil.
func (c *Config) Check() error {
	for _, f := range []struct {
		name  string
		check func() error
	}{
		{"peers", func() error { return within(c.Peers, 1, MaxPeers) }},
		{"cores", func() error { return within(c.Cores, 1, maxCores) }},
		{"memory", func() error {
			if c.Memory != 0 && c.Memory < minMemory {
				return fmt.Errorf("%d bytes is too little: offer at least %d MiB", c.Memory, minMemory>>20)
			}
			return nil
		}},
		{"kernel", func() error { return CheckKernel(c.Kernel) }},
		{"device", func() error { return device.Check(c.Device) }},
		{"listen", func() error { return each(c.Listen, peer.CheckListen) }},
		{"announce", func() error { return each(c.Announce, peer.CheckAnnounce) }},
		{"resume", func() error {
			switch {
			case c.Resume && c.Checkpoint == "":
				return errors.New("give the folder of the checkpoints too, as --checkpoint DIR")
			case c.Resume && c.joins():
				return errors.New("a peer that joins follows the run: only the peer that starts it can resume")
			}
			return nil
		}},
		{"lan", func() error {
			if c.LAN == "" {
				return nil
			}
			return peer.CheckLANName(c.LAN)
		}},
		{"identity", func() error { return hasFolder(c.Identity) }},
	} {
		if err := f.check(); err != nil {
			return &ConfigError{f.name, err}
		}
	}
	return nil
}

// CheckKernel returns an error unless this machine supports the given value of Config.Kernel.
func CheckKernel(path string) error {
	if paths := gemm.Paths(); path != "" && !slices.Contains(paths, path) {
		return fmt.Errorf("this machine has no %.100q, use %s", path, strings.Join(paths, ", "))
	}
	return nil
}

// within checks that n is between lo and hi. It also accepts 0, which selects the default.
func within(n, lo, hi int) error {
	if n != 0 && (n < lo || n > hi) {
		return fmt.Errorf("%d is not allowed here, use %d to %d", n, lo, hi)
	}
	return nil
}

func each(list []string, check func(string) error) error {
	for _, s := range list {
		if err := check(s); err != nil {
			return err
		}
	}
	return nil
}

// hasFolder checks that a file's folder exists, so that a mistyped path doesn't create folders.
func hasFolder(file string) error {
	if file == "" {
		return nil
	}
	dir := filepath.Dir(file)
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("there is no folder %s, make it first", dir)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", dir)
	}
	return nil
}
