package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// suite runs package kerneltest on the GPU, through the test binary next to this program. A rehearsal runs only the
// subtest named by `one`, because kernel/cuda's tests already run the whole suite on the same driver.
func suite(test, one string) func(context.Context, *check) error {
	return func(ctx context.Context, c *check) error {
		run := "^" + test + "$"
		if c.rehearsal {
			run += "/" + one
		}
		program := filepath.Join(c.bin, "gpucheck.test")
		out, err := exec.CommandContext(ctx, program, "-test.v", "-test.run", run).CombinedOutput()
		passed := strings.Count(string(out), "--- PASS: "+test)
		if err == nil && passed > 0 {
			c.emit(found{Note: fmt.Sprintf("%s: %d tests passed", test, passed)})
			return nil
		}
		for line := range strings.Lines(string(out)) {
			if strings.Contains(line, ".go:") || strings.HasPrefix(line, "panic: ") {
				return errors.New(strings.TrimSpace(line))
			}
		}
		return fmt.Errorf("%s did not run: %w", test, errors.Join(err, errors.New(strings.TrimSpace(string(out)))))
	}
}
