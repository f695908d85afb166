package cli

import (
	"context"
	"io"
	"testing"
)

// Ctrl-C ends the loop while it waits for a line.
func TestPromptLoopIsInterruptible(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r, w := io.Pipe()
	defer w.Close()
	go func() { io.WriteString(w, "no newline yet"); cancel() }()
	a := &app{stdin: r, stdout: io.Discard, stderr: io.Discard}
	if err := a.promptLoop(ctx, modelPaths{dir: releases + "1/gpt-model"}); err != context.Canceled {
		t.Errorf("the loop ended with %v", err)
	}
}
