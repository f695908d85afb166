package shoal

import "shoal/internal/task"

// DefaultMemory returns the default for Config.Memory, in bytes.
func DefaultMemory() int64 { return task.SpareMemory(1) }
