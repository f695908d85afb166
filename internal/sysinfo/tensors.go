package sysinfo

// A process can't use all of its memory for tensors. docs/reference/costs.md has the measurements behind these numbers.
const (
	programBytes = 64 << 20 // the program itself, with its connections
	marginShare  = 10       // a tenth is reserved for data in transit, garbage, and buffers kept for reuse
)

// ForTensors returns how many bytes of tensors each process should offer when the given number share this machine.
func ForTensors(processes int) int64 { return forTensors(Memory(), int64(processes)) }

// ForProcess returns about how much memory a process takes that holds this many bytes of tensors.
func ForProcess(tensors int64) int64 { return programBytes + tensors + tensors/(marginShare-1) }

// TensorsWithin returns how many bytes of tensors a process should offer that may take this much memory in all.
func TensorsWithin(memory int64) int64 { return forTensors(memory, 1) }

func forTensors(memory, processes int64) int64 {
	left := besideProgram(memory, processes)
	return (left - left/marginShare) / processes
}

// besideProgram returns the memory left after the programs themselves. It is at least a quarter of the total, so that
// even a very small machine has something to offer.
func besideProgram(memory, processes int64) int64 {
	return max(memory-processes*programBytes, memory/4)
}

// MostTensors returns how many bytes of tensors a process can hold before it risks being killed for exceeding its
// container's limit. It returns 0 if there is no limit.
func MostTensors() int64 {
	if !confined() {
		return 0
	}
	return besideProgram(Memory(), 1)
}

// GoLimit returns a soft memory limit for the Go runtime, or 0 if the machine's memory is unknown. It leaves room for
// memory that the runtime doesn't count, such as the program's code.
func GoLimit() int64 { return memory() / 16 * 15 }
