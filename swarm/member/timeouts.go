package member

import "slices"

// On overloaded machines all heartbeats come late. Time limits therefore stretch with the silences seen recently.
const (
	silenceSpan  = 25 // ticks in one span
	silenceSpans = 16 // spans remembered
	silenceTimes = 4  // a silence is suspect at this multiple of the usual one
	maxStretch   = 5  // a time limit grows by at most this factor
)

// silences tracks the gaps between one member's signs of life, in ticks.
type silences struct {
	longest [silenceSpans]uint64 // the longest gap in each span, newest first
	usual   uint64               // the second longest of those, since any process may stall once
}

func (s *silences) ended(ticks uint64) {
	s.longest[0] = max(s.longest[0], ticks)
	s.usual = slices.Sorted(slices.Values(s.longest[:]))[silenceSpans-2]
}

// next begins a new span.
func (s *silences) next() {
	copy(s.longest[1:], s.longest[:])
	s.longest[0] = 0
}

// hear records a sign of life.
func (c *Core) hear(p *peer) {
	if p.known {
		p.silences.ended(c.tick - p.heard)
	}
	p.heard, p.known = c.tick, true
}

// updateUsualSilence sets c.usual to the median of the other members' usual silences.
func (c *Core) updateUsualSilence() {
	var usual []uint64
	for _, p := range c.peers {
		if c.tick%silenceSpan == 0 {
			p.silences.next()
		}
		if p.known {
			usual = append(usual, p.silences.usual)
		}
	}
	c.usual = 0
	if len(usual) > 0 {
		slices.Sort(usual)
		c.usual = usual[(len(usual)-1)/2]
	}
}

// usualOf returns how many ticks of silence are normal for a member. One that has never been heard gets the maximum: it
// may still be opening its stream, which is slow when all members start at once.
func (c *Core) usualOf(p *peer) uint64 {
	if !p.known {
		return uint64(maxStretch * c.cfg.Timing.Suspect)
	}
	return max(c.usual, p.silences.usual)
}

// silence returns how many ticks of silence are suspect, given the limit for idle machines and the usual silence.
func (t Timing) silence(least int, usual uint64) uint64 {
	return min(max(uint64(least), silenceTimes*usual), uint64(maxStretch*t.Suspect))
}

// limit stretches a time limit to match how slowly the members are responding.
func (c *Core) limit(ticks int) uint64 {
	t := c.cfg.Timing
	return uint64(ticks) * t.silence(t.Suspect, c.usual) / uint64(t.Suspect)
}

// tickLog advances Raft's clock. It slows the clock when all members are slow, which stretches Raft's timeouts too.
func (c *Core) tickLog() {
	c.logTick++
	if c.logTick >= c.limit(1) {
		c.logTick = 0
		c.rn.Tick()
	}
}
