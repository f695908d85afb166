// Package predict estimates how long a run's steps will take, for shoal.MakePlan. It rehearses a peer's steps on this
// machine and adds a model of the network. The formulas for state and traffic are in task.Forecast.
//
//	rehearse.go  measuring a step
//	part.go      the small part that is measured in place of a large run
//	cost.go      formulas for the arithmetic and the activations of a step
//	memory.go    the peak, and the offer that it takes
//	download.go  what a joining peer fetches of the parent
//	loopback.go  real streams within this process, to include the CPU cost of networking
//	packing.go   how well the step's data compresses
//	pipeline.go  the steps of a split by layers, simulated
//	network.go   the step time on a link of a given speed and latency
package predict
