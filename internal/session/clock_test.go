package session

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The interval grows so that saving and copying take at most 5% of the time, and the user hears of each real change.
func TestSaveClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c saveClock
		var said []string
		dueAfter := func(want time.Duration) {
			t.Helper()
			c.called()
			<-time.After(want - time.Second)
			early := c.due()
			if <-time.After(time.Second); early || !c.due() {
				t.Errorf("not due after exactly %v", want)
			}
		}
		c.start(10*time.Minute, func(line string) { said = append(said, line) })
		c.took(time.Second)
		dueAfter(10 * time.Minute)
		c.took(time.Minute)
		dueAfter(20 * time.Minute)
		c.took(65 * time.Second)
		resume := c.hold()
		if <-time.After(115 * time.Second); c.due() {
			t.Error("due while the last one is being copied")
		}
		resume()
		dueAfter(time.Hour)
		if want := []string{"saving a checkpoint every 10m", "saving a checkpoint every 30m or sooner, since one takes 1m",
			"saving a checkpoint every 1h30m or sooner, since one takes 3m"}; !slices.Equal(said, want) {
			t.Errorf("said %q", said)
		}
		defer c.hold()()
		<-time.After(time.Hour)
		if synctest.Wait(); len(said) != 4 || !strings.HasSuffix(said[3], "since one takes 46m5s") {
			t.Errorf("during a slow copy: %q", said)
		}
	})
	var never saveClock
	if never.start(0, nil); never.due() {
		t.Error("due without an interval")
	}
}
