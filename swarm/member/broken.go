package member

// broken turns off single rules of docs/internals/protocol.md, so that TestRulesMatter can show that the simulation
// notices. Only tests set it.
type broken struct {
	noFence    bool // rule 1: an entry takes effect even if its fence is stale
	early      bool // rule 2: a leader proposes before it has applied an entry of its own term
	readyOnce  bool // rule 5: Ready is sent only once
	fillersOwn bool // rule 6: a member that is still being filled counts as a holder
	dropLast   bool // rule 8: a view may remove a range's last holder
	allRestore bool // rule 22: a Restore's view includes members that can't read the checkpoint
	keepStep   bool // rule 22: a Restore leaves the step unchanged
	noResume   bool // rule 14: time that this process was stopped counts as the others' silence
	confOnce   bool // rule 18: a change of voters is proposed only once

	act func(*Core) bool // an extra action for the leader, such as aborting an attempt for a join (rule 17)
}
