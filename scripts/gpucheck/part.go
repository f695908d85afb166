package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// part is one check or measurement.
type part struct {
	name  string
	limit time.Duration
	do    func(context.Context, *check) error
}

// parts together take less than 9 minutes.
var parts = []part{
	{"card", 45 * time.Second, describeCard},
	{"exact ops", 45 * time.Second, suite("TestExact", "ops/Elementwise")},
	{"fast ops", 40 * time.Second, withBF16(suite("TestFast", "own/exact/Reductions"))},
	{"times of ops, float32", 60 * time.Second, ops(inFloat32)},
	{"times of ops, bf16", 45 * time.Second, withBF16(ops(inBF16))},
	{"times of products, cuBLAS", 25 * time.Second, withBF16(ops(byCuBLAS))},
	{"training steps, float32", 75 * time.Second, steps(inFloat32)},
	{"training steps, bf16", 75 * time.Second, withBF16(steps(inBF16))},
	{"training steps, offloaded", 25 * time.Second, offloaded},
	{"LoRA steps", 50 * time.Second, loraSteps},
	{"testnet", 40 * time.Second, testnet},
}

// withBF16 leaves a part out on a GPU that would compute it in float32.
func withBF16(do func(context.Context, *check) error) func(context.Context, *check) error {
	return func(ctx context.Context, c *check) error {
		if !c.gpu.HasBF16() {
			c.emit(found{LeftOut: "the GPU has no bf16"})
			return nil
		}
		return do(ctx, c)
	}
}

// found is one finding of a part. Exactly one field is set.
type found struct {
	Card    *card  `json:",omitempty"`
	Row     *row   `json:",omitempty"`
	Note    string `json:",omitempty"`
	LeftOut string `json:",omitempty"` // why the part did nothing
}

// outcome is the result of a part.
type outcome struct {
	Part    string  `json:"part"`
	Seconds float64 `json:"seconds"`
	Error   string  `json:"error,omitempty"`
	LeftOut string  `json:"left_out,omitempty"`
	found   []found
}

// start runs a part in a child process and waits for it.
func (p part) start(ctx context.Context, self string, args []string) outcome {
	o, start := outcome{Part: p.name}, time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, p.limit, fmt.Errorf("timed out after %v", p.limit))
	defer cancel()
	cmd := exec.CommandContext(ctx, self, append([]string{"-part", p.name}, args...)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	// An interrupt lets the child end its own children, which would otherwise keep using the GPU.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	o.Seconds = time.Since(start).Seconds()
	if err != nil {
		o.Error = reason(err, stderr.String())
	}
	if ctx.Err() != nil {
		o.Error = context.Cause(ctx).Error()
	}
	for lines := json.NewDecoder(&stdout); ; {
		var f found
		if err := lines.Decode(&f); err != nil { // end of output, or a truncated last line
			return o
		}
		o.found = append(o.found, f)
	}
}

// reason returns a one-line explanation of why a child failed.
func reason(err error, stderr string) string {
	if _, text, ok := strings.Cut("\n"+stderr, "\ngpucheck: "); ok {
		return strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
	}
	for line := range strings.Lines(stderr) { // a crash prints its cause before the goroutine dump
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.HasPrefix(line, "SIG") {
			return strings.TrimSpace(line)
		}
	}
	return fmt.Sprintf("exited without a message: %v", err)
}
