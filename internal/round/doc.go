// Package round runs the rounds of a run on islands: it decides who computes which island, checks the results, and
// moves them between peers. The arithmetic is in internal/island, and the rules are in docs/internals/protocol.md.
//
// A [Site] is a member of the run's log. It keeps the start of the round, and every round waits for it. Every other
// device is a worker ([Peer.Work]): it is attached to one site, computes islands, and may vanish at any moment. Each
// site also computes islands itself.
//
// The first site of the view keeps the board. Every site reports to it what its devices are doing and which results it
// holds. The board answers with a plan: who computes what, and which results count. The board has no state that
// matters, so the next site can rebuild it from the reports. Results are named by their hash, and travel on this
// package's own streams, so nothing that happens in the log interrupts an island.
//
// When all islands are done, each site makes the next start aside and sends its hash to the log's leader in a Ready. If
// all agree, the round commits. To admit a site, let one go, or record a ban in the middle of a round, the board calls
// for a Commit that changes nothing else.
//
//	site.go        a site's loop through the log; start here
//	judge.go       the leader's decision
//	report.go      a site's conversation with the board
//	board.go       the board; verdict.go says which results count, and assign.go who computes what
//	exchange.go    results and updates travel between sites
//	compute.go     a device's loop, for sites and workers alike
//	worker.go      a worker's connection to its site; host.go is the site's side of it
//	fetch.go       fetching the start of a round
//	snapshot.go    the round as a status shows it
//	stream.go      streams and their frames; message.go has the messages
//	monitor.go     waiting for a condition, and groups of goroutines
package round
