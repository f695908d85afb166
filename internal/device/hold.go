package device

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"

	"shoal/internal/durable"
	"shoal/internal/userdir"
)

// hold is a lock that keeps this user's other peers from picking the same GPU automatically. It is released when the
// process ends, even after a crash.
type hold struct{ lock *durable.Lock }

func (h *hold) close() {
	if h != nil {
		h.lock.Close()
	}
}

// process identifies this process in the lock folder. A PID would not be unique across containers and machines.
var process = rand.Text()

// take locks a GPU, or fails if another process holds the lock. It uses the UUID because a GPU's index can differ
// between processes, and because machines may share a home folder. If locking is unavailable, the GPU counts as free.
func take(uuid string) (*hold, error) {
	dir, err := userdir.GPU.Path()
	if err != nil {
		return nil, nil
	}
	dir += uuid
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil
	}
	lock, err := durable.TryLock(dir, process)
	if inUse, ok := errors.AsType[*durable.InUseError](err); ok {
		return nil, fmt.Errorf("another peer, process %d, is using", inUse.PID)
	}
	return &hold{lock}, nil
}
