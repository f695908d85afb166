package shoal

import (
	"context"
	"errors"
)

// openPaths always fails: a browser has no files and fetches its data instead.
func (t *task) openPaths(context.Context, []string, *Config) error {
	return errors.New("there are no files in a browser: leave them out, and they are fetched")
}
