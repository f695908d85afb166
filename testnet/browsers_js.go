package testnet

import (
	"context"
	"errors"
	"fmt"
)

// findDist always fails, because a browser can't start other browsers.
func (c *Config) findDist(context.Context, string) error {
	return fmt.Errorf("testnet: browsers: %w", errors.ErrUnsupported)
}
