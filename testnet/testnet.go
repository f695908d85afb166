package testnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/runfile"
)

// ErrTimeout is wrapped by the error of a run that took longer than Config.Timeout.
var ErrTimeout = errors.New("took too long")

// Run starts the peers, injects cfg.Faults and waits for the run to finish. It checks that all surviving peers agree on
// the state hash, and returns the report of the one that ran longest.
//
// Run returns both a report and an error if training succeeded but the model could not be written to Config.Out, or a
// fault never happened.
//
// If a process fails unexpectedly or ctx is cancelled, Run stops all the others. The exception is a failure after the
// last step: the others then finish if they can, and OnNotice reports it. No process outlives Run.
func Run(ctx context.Context, cfg Config) (*shoal.Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if text := cfg.warning(); text != "" && cfg.OnNotice != nil {
		cfg.OnNotice(text)
	}
	return launch(ctx, cfg, func(ctx context.Context, n *network) error {
		for _, f := range cfg.Faults {
			n.plan(f)
		}
		if err := n.begin(ctx); err != nil {
			return err
		}
		return n.pump(ctx, func() bool { return false })
	})
}

// launch sets up a network, calls drive to start and run it, and returns the report.
func launch(ctx context.Context, cfg Config, drive func(context.Context, *network) error) (r *shoal.Report, err error) {
	asked := ctx
	if cfg.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, cfg.Timeout,
			fmt.Errorf("testnet: %w: stopped after %v", ErrTimeout, cfg.Timeout))
		defer cancel()
	}
	if cfg.Out != "" {
		undo, err := durable.MakeFolder(cfg.Out)
		if err != nil {
			return nil, &shoal.ConfigError{Field: "out", Err: err}
		}
		defer func() {
			if r == nil {
				undo()
			}
		}()
	}
	dir, err := os.MkdirTemp("", "shoal-testnet-")
	if err != nil {
		return nil, fmt.Errorf("testnet: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "run.yaml")
	if err := cfg.prepare(file); err != nil {
		return nil, err
	}
	if cfg.Browsers > 0 {
		if err := cfg.findDist(ctx, filepath.Join(dir, "dist")); err != nil {
			return nil, err
		}
	}
	n := newNetwork(cfg, file)
	defer n.stop()
	if err := drive(ctx, n); err != nil {
		if asked.Err() != nil && cfg.PauseFolder != nil && n.step > 0 {
			return n.pause(err)
		}
		return nil, err
	}
	if r, err = n.agreed(); err != nil {
		return nil, err
	}
	n.reportLost()
	if len(n.injections) > 0 {
		want, err := batches(ctx, cfg.RunFile, cfg.Checkpoint)
		if err != nil {
			return nil, err
		}
		r.Faults = n.results(r.ResumedStep+1, r.Steps, want)
	}
	return r, errors.Join(n.late, n.missed(), n.written())
}

// written returns an error if the trained model is missing because no peer was left to write it. If the first peer
// survived, it reports its own errors.
func (n *network) written() error {
	c := n.cfg
	if c.Out == "" || n.peers[0].report != nil {
		return nil
	}
	for _, name := range []string{"config.json", "adapter_config.json"} {
		if _, err := os.Stat(filepath.Join(c.Out, name)); err == nil {
			return nil
		}
	}
	for _, name := range []string{"model.safetensors", "adapter_model.safetensors"} {
		_ = safetensors.RemoveStale(filepath.Join(c.Out, name)) // left by a kill; the next run tries again
	}
	return fmt.Errorf("testnet: the trained model was not written to %s: peer 1 left before the end, "+
		"and nobody took its place", c.Out)
}

// prepare fills in defaults and writes the run file for the first peer.
func (c *Config) prepare(file string) error {
	if c.Program == "" {
		self, err := os.Executable()
		if err != nil {
			return fmt.Errorf("testnet: find this program's executable: %w", err)
		}
		c.Program = self
	}
	run := *c.RunFile
	paths := run.Data.Paths()
	for i := range paths {
		var err error
		if paths[i], err = filepath.Abs(paths[i]); err != nil { // the run file goes to another folder
			return fmt.Errorf("testnet: %w", err)
		}
	}
	run.Data.Path = strings.Join(paths, "\n")
	for _, from := range []*string{&run.Model.From, &run.LoRA.From} {
		if *from == "" {
			continue
		}
		var err error
		if *from, err = filepath.Abs(*from); err != nil {
			return fmt.Errorf("testnet: %w", err)
		}
	}
	c.RunFile = &run
	if c.Verbose != nil {
		c.Verbose = &lockedWriter{w: c.Verbose}
	}
	if err := os.WriteFile(file, runfile.Marshal(run), 0o600); err != nil {
		return fmt.Errorf("testnet: %w", err)
	}
	return nil
}

// lockedWriter keeps the lines of several processes from interleaving.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(b)
}
