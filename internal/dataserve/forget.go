package dataserve

import "os"

// Forget removes a closed Fetcher's chunks from the caches, once their contents are kept elsewhere.
func (f *Fetcher) Forget() {
	if f.disk == nil {
		return
	}
	for _, h := range f.manifest.Leaves {
		os.Remove(f.disk.path(h)) // if this fails, the chunk is evicted in time
	}
}
