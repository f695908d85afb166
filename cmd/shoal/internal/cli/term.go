package cli

import (
	"io"
	"os"

	"github.com/mattn/go-isatty"
)

// defaultWidth applies to pipes and to terminals that don't report their width.
const defaultWidth = 80

func knownWidth(reported int) int {
	if reported < 1 {
		return defaultWidth
	}
	return reported
}

// terminal returns the width of the terminal that w writes to, or 0 if w is not a terminal.
func terminal(w io.Writer) int {
	f, ok := w.(interface{ Fd() uintptr })
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0
	}
	return columns(f.Fd())
}

// ownsTerminal reports whether w is a terminal on which this process may move the cursor.
func ownsTerminal(w io.Writer) bool {
	f, ok := w.(interface{ Fd() uintptr })
	return ok && movesCursor(f.Fd())
}

// isTerminal reports whether a reader or writer is a terminal, even a dumb one.
func isTerminal(stream any) bool {
	f, ok := stream.(interface{ Fd() uintptr })
	return ok && (isatty.IsTerminal(f.Fd()) || isatty.IsCygwinTerminal(f.Fd()))
}
