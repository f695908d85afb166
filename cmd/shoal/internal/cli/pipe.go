package cli

import (
	"errors"
	"os"
)

// errReaderGone means that the reader has closed the pipe. It is never printed, since the user wants no more output.
var errReaderGone = errors.New("nobody reads the output any more")

// pipe wraps stdout or stderr and turns a broken pipe into errReaderGone.
type pipe struct{ *os.File }

func (p pipe) Write(b []byte) (int, error) {
	n, err := p.File.Write(b)
	if err != nil && brokenPipe(err) {
		return n, errReaderGone
	}
	return n, err
}

// unlessGone returns err, or nil if err is errReaderGone.
func unlessGone(err error) error {
	if errors.Is(err, errReaderGone) {
		return nil
	}
	return err
}
