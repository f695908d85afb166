package checkpoint

import "shoal/internal/durable"

// Lock reserves a folder of checkpoints for one run.
type Lock = durable.Lock

// TryLock locks dir for the run with the given id; see durable.TryLock.
func TryLock(dir, id string) (*Lock, error) { return durable.TryLock(dir, id) }
