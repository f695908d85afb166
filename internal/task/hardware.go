package task

// Hardware is what a peer computes with. The fields are the same as in shoal.Config.
type Hardware struct {
	Device, Kernel string
	Cores          int
	Memory         int64
}
