package sysinfo

// niceness leaves a tenth of a core that another program wants too. With much less, heartbeats would come so late that
// the other peers took this one for dead.
const niceness = 10

// LowerPriority lets other programs go before this process, for the rest of its life.
func LowerPriority() error { return lowerPriority() }
