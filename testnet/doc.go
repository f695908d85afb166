// Package testnet runs several peers as separate processes on one machine. The first starts a run, and the others join
// by its link. `shoal testnet` and many tests are built on it.
//
//	r, err := testnet.Run(ctx, testnet.Config{RunFile: &run, Peers: 4})
//
// It can inject faults (fault.go). A child pauses at a given point in a step (pause.go) until the parent kills,
// suspends or interrupts it (fault_schedule.go). The cost of each fault is computed from the survivors' events
// (measure.go). [Matrix] and [Soak] inject many faults in a row.
//
// A child writes one line of JSON per event to its standard output (events.go), and errors to its standard error. It
// exits when its standard input closes, so it also exits if the parent is killed.
package testnet
