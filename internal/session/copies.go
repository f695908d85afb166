package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/mirror"
	"shoal/swarm"
)

const (
	listWait = 3 * time.Second // for a member that may be lost to say what it has

	// When a run has paused, its peers copy files for at most lastCopies. Each stays until nobody has read from it for
	// lastRead.
	lastCopies = 10 * time.Second
	lastRead   = time.Second
)

// copies is this peer's part in keeping checkpoint files in more than one place, and in reading them from wherever they
// are (docs/internals/protocol.md, rule 54).
type copies struct {
	s      *session
	server *mirror.Server // nil in a browser

	// Only the goroutine that trains uses these.
	stopCopying func()
	copied      chan struct{} // closed when the last copying has ended; nil before the first

	failing  atomic.Bool
	mu       sync.Mutex
	recorded []fsdp.Position // the newest checkpoints that the log knows, oldest first
}

func (c *copies) serve() {
	s := c.s
	if kind == "daemon" {
		c.server = mirror.Serve(mirror.ServerConfig{Transport: s.host, Run: s.link.Run, Secret: s.link.Secret,
			GuestSecret: s.guestSecret(), Dir: s.checkpoints.folder, Compare: s.starts.answer})
	}
}

// client returns a client of a peer. It ends with ctx.
func (c *copies) client(ctx context.Context, to swarm.Contact) *mirror.Client {
	s := c.s
	return &mirror.Client{Context: ctx, Transport: s.transport(), Run: s.link.Run, Secret: s.link.Secret, Peer: to.Peer,
		Addrs: to.Addrs, Heard: func() { s.heard(to.Peer) }}
}

// spread asks peers what they have, and leaves out those that don't answer within wait. It can be read from until ctx
// ends. read, which may be nil, is told of the bytes that come from them.
func (c *copies) spread(ctx context.Context, peers []swarm.Contact, wait time.Duration,
	read func(int)) *checkpoint.Spread {
	s := c.s
	all := &checkpoint.Spread{Dir: s.checkpoints.folder(), Task: s.task.CheckpointRun(s.runID).Task,
		Layout: s.task.Layout(), Others: make([]checkpoint.Elsewhere, len(peers))}
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var asking sync.WaitGroup
	for i, p := range peers {
		source := c.client(ctx, p)
		source.Read, all.Others[i].Source = read, source
		asking.Go(func() {
			var err error
			lister := c.client(limited, p)
			lister.Heard = nil // a dead member's key answers again if its run is resumed, and this start must stay stuck
			if all.Others[i].Listings, err = lister.List(); err != nil {
				all.Others[i].Silent = true
				s.cfg.Log.Debug("a peer hasn't listed its checkpoints", "peer", p.Peer, "err", err)
			}
		})
	}
	asking.Wait()
	return all
}

// record notes a checkpoint that the run could go back to.
func (c *copies) record(p fsdp.Position) {
	const most = 8 // as in the log
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recorded = slices.DeleteFunc(c.recorded, func(old fsdp.Position) bool { return old.Step >= p.Step })
	c.recorded = append(c.recorded[max(0, len(c.recorded)+1-most):], p)
}

func (c *copies) known() []fsdp.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.recorded)
}

// tellReadable tells the other members the newest checkpoint of the log that is whole in this peer's folder.
func (c *copies) tellReadable(node *swarm.Node) {
	known := c.known()
	node.SetSaved(checkpoint.Newest(c.s.checkpoints.folder(), func(e checkpoint.Entry) bool {
		return slices.ContainsFunc(known, e.Is) || known == nil && e.Manifest.ID == c.s.runID
	}))
}

// watchStuck runs while a membership lasts. While the run is stuck, it tells the others the newest checkpoint that the
// members who still answer have between them, so that the run can go back to it.
func (c *copies) watchStuck(node *swarm.Node) {
	look := time.NewTicker(2 * swarm.Tick)
	defer look.Stop()
	for told := false; ; {
		select {
		case <-look.C:
		case <-node.Context().Done():
			return
		}
		name := ""
		if known := c.known(); c.s.stop.stuck.Load() && known != nil {
			all := c.spread(node.Context(), c.s.otherDaemons(), listWait, nil)
			for _, p := range known {
				if all.Has(p) {
					name = checkpoint.Name(p)
				}
			}
			look.Reset(time.Second)
		}
		if name != "" {
			node.SetSaved(name)
		} else if told {
			c.tellReadable(node)
		}
		told = name != ""
	}
}

// fetch starts copying the files of a checkpoint that this peer should have, unless it is still at an earlier one. The
// peer that started the run wants them all. The others keep a second copy for their neighbour, if backups don't.
func (c *copies) fetch(saver checkpoint.Saver, saved *fsdp.Saved) {
	s := c.s
	if s.stop.begun() {
		c.end()
	}
	v := s.view.Load()
	ranks, backedUp := []int(nil), s.task.Backups() != 0
	for i := range v.Members { // from the neighbour on
		if r := (v.Rank + 1 + i) % len(v.Members); v.Members[r].Offer.Kind != "daemon" {
			backedUp = false
		} else if r != v.Rank {
			ranks = append(ranks, r)
		}
	}
	if ranks == nil || !s.started && backedUp || c.copied != nil && !closed(c.copied) {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	c.stopCopying, c.copied = cancel, done
	from, anybody := map[int][]checkpoint.Source{}, []checkpoint.Source(nil)
	for i, r := range ranks {
		source := c.client(ctx, swarm.Contact{Peer: v.Members[r].Peer, Addrs: v.Members[r].Addrs})
		if anybody = append(anybody, source); i == 0 || s.started {
			from[r] = []checkpoint.Source{source}
		}
	}
	from[-1] = anybody
	resume := s.checkpoints.clock.hold() // copying takes the line from training, so its time counts as saving
	go func() {
		defer close(done)
		defer cancel()
		err := saver.Fetch(saved, func(rank int) []checkpoint.Source { return from[rank] })
		resume()
		if failed := err != nil && ctx.Err() == nil; !c.failing.Swap(failed) && failed && !s.stop.begun() {
			s.notice("the other peers' files of step %d were not copied here, so resuming from it needs those peers: %v",
				saved.Position.Step, err)
		}
	}()
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// finishForPause gives the copying of a paused run's checkpoint a little time, here and on the other peers.
func (c *copies) finishForPause() {
	if c.server == nil || len(c.s.otherDaemons()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lastCopies)
	defer cancel()
	if c.copied != nil {
		select {
		case <-c.copied:
		case <-ctx.Done():
		}
	}
	c.end()
	c.server.Linger(ctx, lastRead)
}

// end stops any copying, and waits for that.
func (c *copies) end() {
	if c.copied != nil {
		c.stopCopying()
		<-c.copied
	}
}
