//go:build !linux

package mesh

import (
	"context"
	"errors"
	"math"
)

var errLinux = errors.New("this measurement needs Linux: it counts bytes in a network namespace")

func ownNetwork(context.Context) (bool, error) { return false, errLinux }

func loopback() (int64, error) { return 0, errLinux }

func endedCPU() float64 { return math.NaN() }
