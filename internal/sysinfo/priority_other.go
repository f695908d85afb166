//go:build !unix && !windows

package sysinfo

import "errors"

func lowerPriority() error { return errors.ErrUnsupported }
