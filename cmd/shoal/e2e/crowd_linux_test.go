package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/tier"
)

// A classroom behind one router: 23 daemons and 8 browser peers join from one address and fill the run.
//
// The daemons come at once, and the browser peers one by one. Each of those takes seconds of a core to start and to
// connect to all the others. Eight at once on two cores can stay silent for longer than any failure detector waits, and
// are then rightly taken out.
func TestManyAtOneAddress(t *testing.T) {
	tier.NeedLong(t)
	needBrowser(t)
	node, script := browsertest.NeedNode(t), nodeFolder(t)
	l := newLAN(t, 2)
	run := smallRun(1_000_000)
	run.Mesh.Timing = "wan"   // for machines that have far more processes than cores
	run.Mesh.Standby = "auto" // as in a real classroom
	up := l.start(0, "up", writeRun(t, run), "--peers", "32", "--page", "none", "--cores", "1", "--memory", "256MiB")
	link := up.line(t, "shoal:")
	began, most := time.Now(), 0
	// await reads on until a line begins with prefix. A peer that is lost would free its place for the one too many.
	await := func(prefix string) string {
		t.Helper()
		return up.find(t, "begins with "+prefix, func(line string) bool {
			have := most
			fmt.Sscanf(line, "%d of 32 peers", &have)
			if have < most || strings.Contains(line, "was lost") {
				t.Fatalf("a peer was lost after %d had come: %s", most, line)
			}
			most = have
			return strings.HasPrefix(line, prefix)
		})
	}
	for range 23 {
		l.start(1, "join", link, "--cores", "1", "--memory", "256MiB")
	}
	for have := 24; have < 32; have++ {
		await(fmt.Sprint(have, " of 32 peers"))
		startCommand(t, "ip", "netns", "exec", l.machines[1], node, script, link, "--cores", "1", "--memory", "256MiB",
			"--json")
	}
	await("32 of 32 peers")
	t.Logf("all are there after %.1f s", time.Since(began).Seconds())
	if first := await("step "); !strings.HasSuffix(first, " 32 peers") {
		t.Errorf("the first step is %q, want 32 peers", first)
	}
	t.Logf("the first step is committed after %.1f s", time.Since(began).Seconds())
	l.start(1, "join", link, "--cores", "1", "--memory", "256MiB").
		refused(t, "the run has 32 peers, which is the maximum")
}
