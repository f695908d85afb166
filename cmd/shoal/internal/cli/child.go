package cli

import (
	"context"
	"errors"
	"os"
	"time"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/testnet"
)

// child runs a peer under testnet's control. It pauses at the points that testnet names. It stops when stdin closes,
// which also happens if testnet dies.
func (a *app) child(ctx context.Context, n *nodeFlags, cfg shoal.Config) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c, err := testnet.NewChild(a.stdout, n.pauses)
	if err != nil {
		return wrongInput{err}
	}
	defer c.Close()
	finished := make(chan struct{})
	defer close(finished)
	go func() { // runs until stdin closes or the process exits
		c.Serve(a.stdin)
		cancel(errInterrupted)
		select {
		case <-finished:
		case <-time.After(patience):
			os.Exit(exitInterrupted)
		}
	}()
	c.Watch(&cfg)
	obs := newObservers(&cfg)
	if n.heir != "" || cfg.Out != "" {
		rundir.NewSpareModel(&cfg, obs.live.Load, n.heir)
	}
	end, err := observe(&cfg, obs, n.metrics)
	if err != nil {
		return err
	}
	defer end()
	r, err := shoal.Run(ctx, cfg)
	var paused *shoal.PausedError
	if errors.As(err, &paused) && r != nil {
		c.Paused(paused)
		return c.Report(r)
	}
	if r != nil {
		return errors.Join(err, c.Report(r))
	}
	if errors.Is(context.Cause(ctx), errInterrupted) {
		return errInterrupted
	}
	c.Failed(err)
	return err
}
