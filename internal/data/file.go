package data

import "os"

// openView maps the file into memory. If that fails, the view reads chunks on demand.
func openView(f *os.File, size int64) view {
	if size == 0 {
		return &inMemory{}
	}
	if v, err := mapFile(f, size); err == nil {
		return v
	}
	return &onDisk{f: f}
}
