// Package swarm joins peers into a run. It drives the run's log, which records who takes part, who holds what and which
// steps are final. It also provides the collectives that move parameters, gradients and state between members.
//
// # Where a death is decided
//
// In swarm/member/liveness.go. This package only supplies the evidence: control_link.go reports broken control streams
// and refused redials, and node_loop.go passes on heartbeats and ticks. The log then ends the attempt with a view that
// omits the dead member, and the others repeat the step.
//
// A broken data stream is no evidence of death. It is simply reopened, on another path if necessary. A member
// that can't finish an attempt sends no Ready and waits for the log's decision. If the log has no quorum, the run waits
// until the voters return or someone calls Node.Recover. The rules are in docs/internals/protocol.md.
//
// # Using a Node
//
//	node, err := swarm.Start(ctx, cfg)      // creates the run, or returns when this peer is admitted to it
//	entry, err := node.View(ctx)            // waits for the first view that includes this member
//	for {
//		attempt, err := node.Begin(ctx, entry.Fence, sink)
//		... node.AllGather, node.Give ...   // an error that wraps ErrAttempt ends only this attempt
//		node.Ready(payload)                 // done with the attempt
//		entry, err = node.Next(ctx)         // how it ended; entry.Fence names the next attempt,
//	}                                       // and entry.View is set if a new view begins
//	node.Close()                            // to quit early, call Leave first
//
// One goroutine drives the log. There is one more for sending to each other member, and one for reading each incoming
// stream. Close stops them all and waits for them.
//
// # Files
//
//	node*.go      Node, and the loop that drives the log
//	control*.go   control streams: handshakes, joining, messages of the log, silent paths
//	exchange*.go  data streams: the collectives
//	recover.go    starting a new log after the quorum is lost
//
// The log itself is in swarm/member. The wire formats are in swarm/wire and swarm/codec.
package swarm
