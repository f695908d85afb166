// Package setting reports mistakes in a caller's settings, and says how to correct them.
//
//	error.go   ConfigError and range checks
//	advice.go  the phrases in which messages name a setting
package setting

import (
	"context"
	"errors"
	"fmt"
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

// Invalid returns a ConfigError for the given field.
func Invalid(field string, err error) error { return &ConfigError{Field: field, Err: err} }

// Wrap marks err as a mistake in the caller's settings, unless ctx was cancelled or err is already marked.
func Wrap(ctx context.Context, err error) error {
	var wrong *ConfigError
	if ctx.Err() != nil || errors.As(err, &wrong) {
		return err
	}
	return &ConfigError{Err: err}
}

// MinMemory is the least memory that a peer may offer, in bytes.
const MinMemory = 1 << 20

// InRange checks that n is between lo and hi. It also accepts 0, which selects the default.
func InRange(n, lo, hi int) error {
	if n != 0 && (n < lo || n > hi) {
		return fmt.Errorf("%d is not allowed here, use %d to %d", n, lo, hi)
	}
	return nil
}
