package main

import (
	"testing"
	"time"

	"shoal/internal/testing/browsertest"
)

// A classroom behind one router: 23 daemons and 8 browser peers join from one address and fill the run.
func TestManyAtOneAddress(t *testing.T) {
	needLong(t)
	needBrowser(t)
	node, script := browsertest.NeedNode(t), nodeFolder(t)
	l := newLAN(t, 2)
	run := smallRun(1_000_000)
	run.Mesh.Timing = "wan" // for machines that have far more processes than cores
	up := l.start(0, "up", writeRun(t, run), "--peers", "32", "--page", "none", "--cores", "1", "--memory", "256MiB")
	link := up.line(t, "shoal:")
	began := time.Now()
	for range 8 {
		startCommand(t, "ip", "netns", "exec", l.machines[1], node, script, link, "--cores", "1", "--memory", "256MiB",
			"--json")
	}
	for range 23 {
		l.start(1, "join", link, "--cores", "1", "--memory", "256MiB")
	}
	up.line(t, "32 of 32 peers")
	t.Logf("all are there after %.1f s", time.Since(began).Seconds())
	l.start(1, "join", link, "--cores", "1", "--memory", "256MiB").
		refused(t, "the run has 32 peers, which is the maximum")
	up.line(t, "step ")
	t.Logf("the first step is committed after %.1f s", time.Since(began).Seconds())
}
