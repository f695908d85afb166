//go:build unix

package e2e

import (
	"os"
	"syscall"
	"testing"

	"shoal/internal/testing/tier"

	"shoal"
)

// A stop during an evaluation that would take hours saves the trained model at once, and leaves no litter.
func TestStopInLongEvaluation(t *testing.T) {
	parallel(t)
	for _, sites := range variants(1, 2) {
		run := islandRun(4)
		run.Train.Inner, run.Data.Eval = 2, 200_000
		laptops, flags := []laptop{newLaptop(t), newLaptop(t)}[:sites], []string{"--checkpoint=kept", slowly}
		all := withFriends(t, laptops, laptops[0].up(t, run, sites, flags...), flags...)
		for _, p := range all {
			p.line(t, "step 4/4")
		}
		all[0].line(t, "evaluating")
		for _, p := range all {
			p.cmd.Process.Signal(syscall.SIGTERM)
		}
		for i, l := range laptops {
			all[i].line(t, "saved       step 4 of 4")
			if all[i].end(t, patient); wholeStep(l.dir+"/kept") != 4 || l.find("*/*.part*") != nil {
				t.Errorf("site %d of %d has %v", i, sites, l.find("*/*"))
			}
		}
	}
}

// Sharded peers that are all stopped drop their step, which a scheduler wouldn't wait for.
func TestStopInLongStep(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run, kept := smallRun(1000), t.TempDir()
	run.Train.Batch = 128
	laptops, flags := []laptop{newLaptop(t), newLaptop(t)}, []string{"--checkpoint", kept, "--slow=1500"}
	all := withFriends(t, laptops, laptops[0].up(t, run, 2, flags...), flags...)
	all[0].line(t, "step 1/")
	for _, p := range all {
		p.cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		p.end(t, patient)
	}
	if step := wholeStep(kept); step != 1 {
		t.Errorf("the folder has step %d: %q", step, all[0].said())
	}
}

// One laptop's lid is closed, and the other is stopped before it has noticed.
func TestStopAfterTheOtherHasGone(t *testing.T) {
	parallel(t)
	for _, run := range variants(smallRun(100_000), islandRun(100_000)) {
		run.Mesh.Timing = "wan"
		laptops := []laptop{newLaptop(t), newLaptop(t)}
		all := withFriends(t, laptops, laptops[0].up(t, run, 2, "--checkpoint=kept", slowly), slowly)
		now := all[0].until(t, "it holds everything", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
		all[1].cmd.Process.Signal(syscall.SIGSTOP)
		all[0].cmd.Process.Signal(os.Interrupt)
		if all[0].end(t, patient); wholeStep(laptops[0].dir+"/kept") < now.Step {
			t.Errorf("step %d was not saved: %q", now.Step, all[0].said())
		}
	}
}
