// Package deptest tests the import rules. They keep the parts separate: the network knows nothing of training, the
// engine knows nothing of the network, and models know neither.
package deptest
