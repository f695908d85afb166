package member

// Leave announces that this member wants to leave, and why. It leaves with a Commit, once the others hold everything
// that it holds. Left then returns true.
func (c *Core) Leave(reason string) {
	defer c.catchPanic()
	if reason == "" {
		reason = "no reason given"
	}
	if c.leaving != "" || c.over {
		return
	}
	c.leaving = text(reason)
	c.beat()
	c.leaveIfAlone()
	c.settle()
}

// LeaveOrStay is like Leave, unless all the other daemons turn out to be leaving too. Nobody could take over then, so
// this member stays after all, and the caller can save the run (docs/internals/protocol.md, rule 36).
func (c *Core) LeaveOrStay(reason string) {
	if c.mayStay = true; !c.stays {
		c.Leave(reason)
	}
}

// Stay tells all members that the run is about to pause. They pass that on, and none of them leaves after LeaveOrStay.
func (c *Core) Stay() {
	defer c.catchPanic()
	c.stay()
	c.settle()
}

func (c *Core) stay() {
	if c.stays || c.over {
		return
	}
	if c.stays = true; c.mayStay {
		c.leaving = ""
	}
	c.beat()
}

// Stays reports whether the run is about to pause: a member has called Stay, or stays after LeaveOrStay.
func (c *Core) Stays() bool { return c.stays }

// stayIfLast takes back this member's leaving if every other daemon is leaving or dead.
func (c *Core) stayIfLast() {
	if !c.mayStay || c.leaving == "" || c.over || c.st.rank(c.cfg.ID) < 0 {
		return
	}
	for _, m := range c.st.Members {
		if p := c.peers[m.ID]; p != nil && m.Offer.Kind == "daemon" && p.leaving == "" && !p.dead {
			return
		}
	}
	c.stay()
}

// leaveIfAlone lets a leaving member go at once if nobody stays to take over.
func (c *Core) leaveIfAlone() {
	if c.stayIfLast(); c.leaving == "" || c.over {
		return
	}
	for _, m := range c.st.Members {
		if p := c.peers[m.ID]; p != nil && p.leaving == "" && !p.dead {
			return
		}
	}
	c.deserted = true
	c.depart()
}

// Deserted reports whether this member has left and nobody stayed.
func (c *Core) Deserted() bool { return c.deserted }

// Left reports whether this member has finished leaving, so that its process may exit.
func (c *Core) Left() bool { return c.left }

func (c *Core) depart() { c.over, c.left = true, true }
