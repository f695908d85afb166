package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// testnet trains with one GPU peer and two CPU peers, and with a single CPU peer. The state hashes must match.
func testnet(ctx context.Context, c *check) error {
	mixed, err := c.trained(ctx, "--peers", "3", "--device", "cpu", "--device", "1=cuda")
	if err != nil {
		return err
	}
	alone, err := c.trained(ctx, "--peers", "1", "--device", "cpu")
	if err != nil {
		return err
	}
	if mixed != alone {
		return fmt.Errorf("the model's hash is %s with a GPU, %s without", mixed, alone)
	}
	c.emit(found{Note: "one GPU and two processors end with the model of one processor: " + mixed})
	return nil
}

// trained runs a testnet and returns its state hash.
func (c *check) trained(ctx context.Context, args ...string) (string, error) {
	folder, err := os.MkdirTemp("", "gpu-check")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(folder)
	args = append([]string{"testnet", "--run", "examples/small.yaml", "--report", folder, "--out", "none",
		"--timeout", "25s", "--json"}, args...)
	out, err := exec.CommandContext(ctx, filepath.Join(c.bin, "shoal"), args...).Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
		}
		return "", fmt.Errorf("shoal %s: %w", strings.Join(args, " "), err)
	}
	var report struct {
		StateHash string `json:"state_hash"`
	}
	err = json.Unmarshal(out, &report)
	return report.StateHash, err
}
