package driver

import "fmt"

// Error is a failed call of the driver API.
type Error struct {
	Call string // the function
	Code int    // CUresult
	Name string // the driver's name for Code
	Log  string // the PTX compiler's log, if compilation failed
}

// OutOfMemory is the Code when a device has no memory left.
const OutOfMemory = 2

// advice says what to do about the errors that users meet.
var advice = map[int]string{
	2: "the GPU has no memory left, or the host is out of pinned memory: " +
		"close other programs that use it (nvidia-smi lists them), or use smaller batches",
	4:   "the driver is shutting down",
	34:  "this libcuda is the toolkit's stub, for linking only: remove the stubs folder from LD_LIBRARY_PATH",
	46:  "another program has exclusive use of the GPU: close it (nvidia-smi lists it)",
	100: "the driver finds no GPU: see what nvidia-smi says, and whether CUDA_VISIBLE_DEVICES hides it",
	101: "there is no GPU with this index: nvidia-smi -L lists them, from 0",
	209: "this GPU is too old: it must have compute capability 6.0 (GTX 10) or higher",
	218: "the driver can't compile the kernels for this GPU: update the driver",
	221: "the driver's kernel compiler, libnvidia-ptxjitcompiler, is missing: " +
		"install it (on Debian, the package libnvidia-ptxjitcompiler1), or add its folder to LD_LIBRARY_PATH",
	222: "the driver is too old for the kernels: update it to version 450 or later",
	223: "the driver is told not to compile the kernels: unset CUDA_DISABLE_PTX_JIT",
	700: "a kernel accessed an invalid address; this process can't use the GPU any more: start it again",
	702: "a kernel exceeded the time limit for a GPU that drives a screen; this process can't use it any more: " +
		"use another GPU, or raise the limit (TdrDelay on Windows)",
	719: "a kernel failed, or the GPU is gone; this process can't use it any more: check nvidia-smi and start again",
	802: "the driver isn't ready yet: try again in a minute",
	803: "the driver's library and its kernel module differ in version, as after an update: restart the machine",
	804: "the GPU doesn't support this driver's compatibility mode: update the driver",
	999: "the driver lost the GPU, perhaps after sleep or a hardware fault: check nvidia-smi, or restart the machine",
}

func (e *Error) Error() string {
	s := fmt.Sprintf("%s: %s (%d)", e.Call, e.Name, e.Code)
	if a := advice[e.Code]; a != "" {
		s += ": " + a
	}
	if e.Log != "" {
		s += "\n" + e.Log
	}
	return s
}
