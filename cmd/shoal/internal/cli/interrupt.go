package cli

import (
	"context"
	"os"
	"syscall"
	"time"
)

// patience is how long an interrupted process may take to leave its run. While it saves a checkpoint, each sign of
// progress resets the deadline to savePatience.
const (
	patience     = 4500 * time.Millisecond
	savePatience = time.Minute
)

// sameSignal is the time within which a second SIGTERM counts as a duplicate. The `timeout` command sends two.
const sameSignal = 300 * time.Millisecond

type signsKey struct{}

// extendDeadline signals that an interrupted process is making progress and needs more time.
func extendDeadline(ctx context.Context) {
	if signs, ok := ctx.Value(signsKey{}).(chan struct{}); ok {
		select {
		case signs <- struct{}{}:
		default:
		}
	}
}

// awaitForcedExit returns when the user interrupts again or the deadline passes. It reports whether the process had
// begun to save.
func awaitForcedExit(signals <-chan os.Signal, signs <-chan struct{}) (saving bool) {
	start, end := time.Now(), time.NewTimer(patience)
	for {
		select {
		case s := <-signals: // ignore SIGHUP: a closing terminal sends it twice
			if s == os.Interrupt || s == syscall.SIGTERM && time.Since(start) > sameSignal {
				return saving
			}
		case <-signs:
			saving = true
			end.Reset(savePatience)
		case <-end.C:
			return saving
		}
	}
}
