// Package member keeps the run's log: who belongs to the run, which view is training, and which steps are final.
//
// A death is decided in liveness.go: Core.lost detects it, and the leader proposes a view without the member in
// Core.removeDead. Core.act in lead.go lists everything else that the leader does. The rules behind the code are in
// docs/internals/protocol.md.
//
// The package is a pure core on top of Raft, with no goroutine, clock or I/O. One goroutine owns a Core and loops:
//
//	for {
//		select {
//		case m := <-received:   core.Step(m)      // m.From is the member whose stream it came from
//		case <-ticker:          core.Tick()       // after a gap: Step all pending messages, Resume, then Tick
//		case ...:               core.SetReady, core.Admit, core.Leave, core.LinkDown, ...
//		}
//		out := core.Take()      // send out.Messages, act on out.Events
//	}
//
// Messages may be lost, duplicated, delayed or reordered; the Core resends those that matter. Each event is emitted
// once, in log order. Every member sees the same entries, starting with the first view that includes it. The exception
// is a member that catches up from a snapshot: it sees the entries that it missed as a single one.
//
// # The fence
//
// An attempt is one try at a step. Its fence is the log index of the entry that began it. Every View, Commit, Retry,
// Late, Restore and Done entry names the fence that it follows, and has no effect unless that fence is current. So if
// two entries follow the same fence, only the first counts. A leader proposes only after it has applied an entry of its
// own term, and members resend their Ready to each new leader until the fence changes.
//
// # Joining and leaving
//
// When a member dies, a View removes it and the others repeat the step. Joins, orderly departures and changes of owner
// wait for a Commit, so they never abort an attempt. The log also schedules fills, which copy a range's state to a new
// holder. A fill takes effect when its attempt commits. A View never removes the last holder of a range.
//
// # Files
//
// Dead, slow and faulty members:
//
//	liveness.go   the failure detector, and the removal of dead members
//	timeouts.go   how time limits stretch on overloaded machines
//	gone.go       how a member learns that it was removed
//	straggler.go  deadlines, and members that miss them
//	standby.go    slow members, which hold nothing
//	ban.go        bans for members that are at fault
//	accuse.go     who is at fault for a broken frame
//
// The leader:
//
//	lead.go       admissions, the first view, and the decision that ends an attempt
//	plan.go       the next entry: members, placement and fills
//	voters.go     who votes and who leads
//
// The log:
//
//	core.go       Core, with its inputs and events
//	status.go     Core's getters
//	record.go     entries and their encoding
//	state.go      the state machine: what each entry does
//	view.go       encoding and validation of views
//	apply.go      the events that entries and snapshots cause
//	raft.go       the Raft library: messages, storage and compaction
//
// When the run makes no progress:
//
//	holdup.go     explaining a delay
//	stuck.go      noticing a lost quorum or a lost range
//	restore.go    going back to a checkpoint
//	recover.go    building a new log from the survivors
//
// # Tests
//
// sim_test.go simulates whole runs with random kills, stops, partitions, joins and leaves; -schedules N runs more of
// them. The members train a toy model, whose numbers must match a one-member run. broken.go lets a test turn single
// rules off. testdata holds scripted scenarios, and -update rewrites their expected output.
package member
