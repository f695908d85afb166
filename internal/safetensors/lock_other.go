//go:build !(linux || darwin || freebsd || netbsd || openbsd)

package safetensors

import (
	"os"
	"runtime"
)

func lock(*os.File) {}

// removeIfFree relies on Windows refusing to remove an open file. Other systems can't tell, so the file stays.
func removeIfFree(path string) error {
	if runtime.GOOS == "windows" {
		os.Remove(path)
	}
	return nil
}
