package swarm

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// The others wait without warnings for a member that is still making progress long after the last step. A peer that
// tries to join after the end gets ErrDone.
func TestUntimedIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.end = 1
		for i := range 3 {
			c.addWith(i, func(cfg *Config) {
				cfg.OnStalled = func(text string) { t.Errorf("node %d was told %q", i, text) }
			})
		}
		c.each(func(i int, n *Node) error {
			if _, err := enter(t.Context(), n); err != nil {
				return err
			}
			for step, want := range []EntryKind{EntryCommit, EntryDone} {
				for seconds := 0; i == 2 && step == 1 && seconds < 100; seconds++ {
					<-time.After(time.Second)
					n.Untimed()
				}
				n.SetPhase("ready", -1)
				if err := n.Ready([]byte(strconv.Itoa(step))); err != nil {
					return err
				}
				if e, err := n.Next(t.Context()); err != nil || e.Kind != want {
					return fmt.Errorf("entry %+v, error %v, want kind %d", e, err, want)
				}
			}
			return nil
		})
		if _, err := Start(t.Context(), c.config(3)); !errors.Is(err, ErrDone) {
			t.Errorf("a newcomer heard %v", err)
		}
		c.close()
	})
}
