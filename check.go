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

	"shoal/internal/cache"
	"shoal/internal/device"
	"shoal/internal/modeldir"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/kernel/cpu/gemm"
	"shoal/peer"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm/member"
)

const (
	// MaxPeers is the maximum number of members in a run. More would need a two-dimensional mesh instead of direct
	// exchange.
	MaxPeers = member.MaxMembers

	maxCores = 4096
)

// ConfigError reports an invalid setting. Its fields:
//
//	Field string // the setting's name; empty if the fault is in the run file or in several settings
//	Err   error
//
// Field is the Go field's name in lower case, except that Files is "data", Prompts is "preview" and TopK is "top-k".
type ConfigError = setting.ConfigError

// Check validates c as far as possible without opening anything. It returns a *ConfigError or nil.
func (c *Config) Check() error {
	for _, f := range []struct {
		name  string
		check func() error
	}{
		{"peers", func() error { return setting.InRange(c.Peers, 1, MaxPeers) }},
		{"cores", func() error { return setting.InRange(c.Cores, 1, maxCores) }},
		{"memory", func() error {
			if c.Memory != 0 && c.Memory < setting.MinMemory {
				return fmt.Errorf("%d bytes is too little: offer at least %d MiB", c.Memory, setting.MinMemory>>20)
			}
			return nil
		}},
		{"name", func() error {
			if text.Name(c.Name) != strings.TrimSpace(c.Name) {
				return fmt.Errorf("%.50q is not allowed here, use up to %d visible characters", c.Name, text.MaxName)
			}
			return nil
		}},
		{"preview", func() error {
			if len(c.Prompts) > report.MaxPreviews {
				return fmt.Errorf("%d are too many: give at most %d", len(c.Prompts), report.MaxPreviews)
			}
			return nil
		}},
		{"kernel", func() error { return CheckKernel(c.Kernel) }},
		{"device", func() error { return device.Check(c.Device) }},
		{"listen", func() error { return each(c.Listen, peer.CheckListen) }},
		{"announce", func() error { return each(c.Announce, peer.CheckAnnounce) }},
		{"relay", func() error { return checkRelay(c.Relay) }},
		{"cluster", func() error {
			switch {
			case c.Cluster == nil:
				return nil
			case c.RunFile == nil || c.Link != "":
				return errors.New("every peer of a cluster needs the run file, and none a link")
			}
			return c.session().Cluster.Check()
		}},
		{"resume", func() error {
			switch {
			case c.Resume && c.Checkpoint == "":
				return errors.New(setting.NameCheckpoint)
			case c.Resume && c.session().Joins():
				return errors.New("a peer that joins follows the run: only the peer that starts it can resume")
			}
			return nil
		}},
		{"save-every", func() error {
			switch {
			case c.SaveEvery < 0:
				return errors.New("give a time, as in 10m, or 0 for never")
			case c.SaveEvery > 0 && c.session().Joins():
				return errors.New("a peer that joins follows the run: only the peer that starts it sets the interval")
			}
			return nil
		}},
		{"wait", func() error {
			if c.Wait < 0 {
				return errors.New("give a time, as in 12h")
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
			return setting.Invalid(f.name, err)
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

// CheckModel validates a run file's model without reading any data. It returns a *ConfigError or nil.
func CheckModel(run RunFile) error {
	if run.Model.Type == runfile.Custom {
		return nil
	}
	m, err := task.BuildTrained(run)
	if err == nil {
		_, _, err = task.PrepareModel(m, run)
	}
	if err != nil {
		return &ConfigError{Err: err}
	}
	return nil
}

// CheckData reads the files in a run's data.path the way the run would, and returns a summary for the user. It returns
// an error if the run can't train on them. A model whose weights are not downloaded yet only gets a note.
func CheckData(ctx context.Context, run RunFile) (notes []string, err error) {
	in := (&Config{Cache: cache.None}).session().Inputs()
	t, err := task.New(ctx, run, in)
	cantStart := err
	if errors.Is(err, pretrained.ErrNoWeights) {
		in.DataOnly = true
		t, err = task.New(ctx, run, in)
	}
	if err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	defer t.Close()
	if t.Manifest != nil { // the data is not generated
		notes = t.DataSummary()
	}
	if cantStart != nil {
		notes = append(notes, t.StepsSummary(), "this run can be planned, but can't start yet: "+cantStart.Error())
	} else if t.Origin != nil {
		notes = append(notes, t.ParentSummary(), t.StepsSummary())
	}
	return notes, nil
}

// CheckOut checks before training that the run's model can be written to dir, which must exist.
func CheckOut(run RunFile, dir string) error {
	m, err := task.BuildTrained(run)
	if err != nil {
		return err
	}
	return modeldir.Check(dir, &task.Task{Run: run, Model: m})
}

// CheckPause is like Live.CheckPause, for a caller that isn't in the run.
func CheckPause(run RunFile, dir string) error {
	m, err := task.BuildTrained(run)
	if err != nil {
		return err
	}
	return modeldir.CheckPause(dir, m, run.Train)
}

func checkRelay(relay string) error {
	if relay == "" {
		return nil
	}
	_, addr, err := peer.CutCode(relay)
	if err != nil {
		return errors.New("the token before the @ is cut short or mistyped: copy the address that `shoal relay` printed")
	}
	return peer.CheckAnnounce(addr)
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
