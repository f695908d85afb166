package shoal

import (
	"context"

	"shoal/internal/data"
	"shoal/runfile"
)

// A browser gets its model from the other peers, so its download leaves out the hub's client.

func (c *Config) find(_ context.Context, model, adapter string, _ *data.Parent) (string, string, error) {
	return model, adapter, nil
}

func findIn(context.Context, *runfile.Draft) error { return nil }
