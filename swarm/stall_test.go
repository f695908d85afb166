package swarm

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestStall(t *testing.T) {
	begin := time.Now()
	after := func(seconds int) time.Time { return begin.Add(time.Duration(seconds) * time.Second) }
	var s stall
	check := func(what string, at, want int) {
		t.Helper()
		if got := s.length(after(at)); got != time.Duration(want)*time.Second {
			t.Errorf("%s, after %d s: %v, want %d s", what, at, got, want)
		}
	}
	check("not all are there", 1000, 0)
	s.begin(after(0))
	s.begin(after(10))
	check("no step yet", 19, 0)
	check("no step yet", 20, 20)
	s.stepped(after(25), false)
	check("steps take 25 s", 25+74, 0)
	check("steps take 25 s", 25+75, 75)
	s.untimed(after(90))
	check("somebody evaluates", 90+74, 0)
	check("somebody evaluates", 90+75, 75)
	s.stepped(after(100), true)
	s.untimed(after(101))
	check("it was the last one", 1000, 0)
}

// When a run stalls, every member reports what it is waiting for, once.
func TestStalledIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		var mu sync.Mutex
		told := make([][]string, 3)
		for i := range 3 {
			c.addWith(i, func(cfg *Config) {
				cfg.OnStalled = func(text string) {
					mu.Lock()
					defer mu.Unlock()
					told[i] = append(told[i], text)
				}
			})
		}
		c.each(func(i int, n *Node) error {
			tr, err := enter(t.Context(), n)
			if err != nil {
				return err
			}
			if _, err := n.Begin(t.Context(), tr.entry.Fence, nothing{}); err != nil || i == 2 {
				n.SetPhase("backward", 7)
				return err
			}
			n.SetPhase("ready", -1) // these have done their part
			return n.Ready([]byte("0"))
		})
		time.Sleep(25 * time.Second)
		mu.Lock()
		for i, list := range told {
			who := "peer " + Short(peerName(2))
			if i == 2 {
				who = "this peer"
			}
			if len(list) != 1 || !strings.HasPrefix(list[0], "no step for 20s: waiting for "+who) ||
				!strings.HasSuffix(list[0], "(busy with: backward of unit 7)") {
				t.Errorf("node %d was told %q", i, list)
			}
		}
		mu.Unlock()
		if s := c.nodes[1].Status(); !strings.HasPrefix(s.Stalled, "no step for 2") || s.Stuck != "" {
			t.Errorf("status %+v", s)
		}
		if err := c.nodes[2].Ready([]byte("0")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if s := c.nodes[1].Status(); s.Stalled != "" {
			t.Errorf("after a step: %q", s.Stalled)
		}
		c.close()
	})
}
