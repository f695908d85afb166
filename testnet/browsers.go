//go:build !js

package testnet

import (
	"compress/gzip"
	"context"
	"fmt"

	"shoal"
	"shoal/internal/buildwasm"
	"shoal/internal/chromium"
	"shoal/wasm/web"
)

// findDist makes sure that a build of the browser peer exists. It uses c.Dist or the build embedded in this program. If
// there is neither, it builds the peer into the folder at.
func (c *Config) findDist(ctx context.Context, at string) error {
	if _, err := chromium.Find(); err != nil {
		return &shoal.ConfigError{Field: "browsers", Err: err}
	}
	if c.Dist != "" || web.Built() {
		return nil
	}
	if c.OnNotice != nil {
		c.OnNotice("building the browser peer, since it is not embedded in this program ...")
	}
	if _, _, err := buildwasm.Build(ctx, at, buildwasm.Gzip(gzip.BestSpeed)); err != nil {
		return &shoal.ConfigError{Field: "browsers",
			Err: fmt.Errorf("the browser peer is not embedded in this program and can't be built now: %w", err)}
	}
	c.Dist = at
	return nil
}
