package task

import (
	"context"
	"errors"
)

// openPaths always fails: a browser has no files and fetches its data instead.
func (t *Task) openPaths(context.Context, []string, *Inputs) error {
	return errors.New("there are no files in a browser: leave them out, and they are fetched")
}
