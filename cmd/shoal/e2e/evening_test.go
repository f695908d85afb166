//go:build unix

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/cli"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/checkpoint"
	"shoal/internal/testing/tier"
)

// laptop is a machine with folders of its own. Its peers listen on loopback.
type laptop struct{ dir string }

// slowly makes a step take long, and mostly without the processor.
const slowly = "--slow=100"

func newLaptop(t *testing.T) laptop { return laptop{t.TempDir()} }

func (l laptop) begin(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	cmd.Dir, cmd.Env = l.dir, append(cmd.Environ(), "HOME="+l.dir, "XDG_CACHE_HOME="+l.dir+"/.cache", "TMPDIR="+l.dir,
		"XDG_CONFIG_HOME="+l.dir+"/.config")
	return begin(t, cmd)
}

func (l laptop) start(t *testing.T, args ...string) *program {
	t.Helper()
	return l.begin(t, exec.Command(self(t), append(args, "--listen=127.0.0.1:0", "--page=none", "--cores=1")...))
}

func (l laptop) up(t *testing.T, run *shoal.RunFile, peers int, flags ...string) *program {
	t.Helper()
	return l.start(t, append([]string{"up", writeRun(t, run), fmt.Sprint("--peers=", peers)}, flags...)...)
}

// withFriends lets all laptops but the first join the run of up. It returns all their programs.
func withFriends(t *testing.T, laptops []laptop, up *program, flags ...string) []*program {
	t.Helper()
	all, link := []*program{up}, up.line(t, "shoal:")
	for _, l := range laptops[1:] {
		all = append(all, l.start(t, append([]string{"join", link}, flags...)...))
	}
	return all
}

// paste runs a command line that the program has printed.
func (l laptop) paste(t *testing.T, line string) *program {
	t.Helper()
	_, command, _ := strings.Cut(line, cli.Invoked())
	return l.begin(t, exec.Command("sh", "-c", "exec "+quote(self(t))+command))
}

func (l laptop) pause(t *testing.T) {
	t.Helper()
	l.begin(t, exec.Command(self(t), "pause")).line(t, "pausing ")
}

func (l laptop) find(pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(l.dir, pattern))
	return list
}

// Nobody gives a flag for checkpoints. A friend pauses the run, and it goes on the next day. What nobody asked for is
// gone at the end.
func TestPauseCommand(t *testing.T) {
	parallel(t)
	const steps = 150
	hash, mine, friend := undisturbed(t, steps), newLaptop(t), newLaptop(t)
	file := writeRun(t, smallRun(steps))
	up := mine.start(t, "up", file, "--peers", "2", "--slow=12")
	join := friend.start(t, "join", up.line(t, "shoal:"), "--slow=12")
	up.line(t, "saving a checkpoint every 10m")
	join.line(t, "step ")
	friend.begin(t, exec.Command(self(t), "pause")).line(t, "pausing digits after step ")
	if saved := up.line(t, "saved       step "); !strings.HasSuffix(saved, " in digits-checkpoint") {
		t.Errorf("the starter says: %s", saved)
	}
	if saved := join.line(t, "saved       step "); !strings.Contains(saved, "/shoal/checkpoints/run-") {
		t.Errorf("the friend says: %s", saved)
	}
	up.end(t, patient)
	join.end(t, patient)

	afresh := mine.start(t, "up", file, "--peers", "2")
	afresh.line(t, "starting afresh, although digits-checkpoint has step ")
	again := afresh.line(t, "to go on from there")
	afresh.cmd.Process.Kill()
	up = mine.paste(t, again)
	join = friend.start(t, "join", up.line(t, "shoal:"))
	up.line(t, "resuming from the checkpoint of step ")
	ends(t, hash, up, join)
	if left := friend.find("*/shoal/checkpoints/*"); len(left) > 0 {
		t.Errorf("the friend still has %v", left)
	}
}

// Ctrl-C of `shoal train` pauses its helper too. The same command goes on, and measures and chooses nothing.
func TestTrainGoesOn(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	mine, train := newLaptop(t), []string{"train", "notes.txt", "--steps=40"}
	saveAs(t, mine.dir, "notes.txt", strings.Repeat("High tide at noon.\n", 3000))
	first := mine.start(t, append(train, "--peers=2")...)
	join := newLaptop(t).start(t, "join", first.line(t, "shoal:"))
	first.line(t, "step 1/")
	first.cmd.Process.Signal(os.Interrupt)
	first.line(t, "saved       step ")
	join.line(t, "saved       step ")
	first.end(t, patient)
	other := mine.start(t, "train", "notes.txt", "--steps=41", "--peers=2")
	other.line(t, "starting afresh, although notes-checkpoint has step ")
	other.cmd.Process.Signal(os.Interrupt)
	other.end(t, patient)
	second := mine.start(t, train...)
	if line := second.line(t, ""); !strings.HasPrefix(line, "going on    from step ") {
		t.Fatalf("it begins with %q", line)
	}
	hash := strings.Fields(second.line(t, "state hash"))[2]
	second.end(t, patient)
	if left := mine.find("*-checkpoint*"); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
	ends(t, hash, mine.start(t, "up", "notes.yaml"))
}

// A user comes back to a killed run, and types something else than yesterday.
func TestWrongTurnsOnTheNextDay(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	mine, run := newLaptop(t), smallRun(150)
	hash, file := undisturbed(t, 150), writeRun(t, run)
	up := mine.start(t, "up", file, "--save-every=1s", slowly)
	up.until(t, "it has saved", func(*shoal.Status) bool { return wholeStep(mine.dir+"/digits-checkpoint") > 0 })
	cutPower(t, up)
	if err := os.Rename(mine.dir+"/digits-checkpoint", mine.dir+"/moved"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ args, says string }{
		{file + " --checkpoint=digits-checkpoint --resume --peers=2", "starting afresh, although moved has step "},
		{file + " --resume --peers=2", ": to go on from it without the others, leave out --peers"},
		{"--checkpoint=moved --resume " + slowly, "resuming from the checkpoint of step "},
	} {
		up = mine.start(t, append([]string{"up"}, strings.Fields(c.args)...)...)
		up.says(t, c.says)
		up.cmd.Process.Signal(os.Interrupt)
		up.end(t, patient)
	}
	run.Train.Steps++
	mine.up(t, run, 1, "--checkpoint=moved", "--resume").refused(t, "train.steps: 150), or set that back to resume")
	up = mine.up(t, run, 2)
	up.says(t, " of a run with this name and other settings")
	resume := up.line(t, "to go on from there")
	up.cmd.Process.Signal(os.Interrupt)
	up.end(t, patient)
	ends(t, hash, mine.paste(t, resume+" --listen=127.0.0.1:0 --page=none"))
	models := mine.find("digits*/*.safetensors*")
	if !slices.Equal(models, []string{mine.dir + "/digits/model.safetensors"}) {
		t.Errorf("the model is in %v", models)
	}
}

// After a pause of three peers, a friend that has only a part resumes. The one that waits says so, and needs the link.
func TestFriendResumes(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	laptops := []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}
	all := withFriends(t, laptops, laptops[0].up(t, smallRun(150), 3, slowly), "--wait=1h", slowly)
	all[1].safe(t, 1)
	laptops[0].pause(t)
	for _, p := range all[1:] {
		p.says(t, "of which a part is saved in ")
		p.until(t, "it waits", func(s *shoal.Status) bool { return strings.Contains(s.Stuck, "the run is paused") })
		p.cmd.Process.Signal(os.Interrupt)
	}
	up := laptops[1].paste(t, all[1].line(t, "to resume "))
	all[2].end(t, patient)
	all = withFriends(t, laptops[1:], up)
	up.says(t, "the run's link is new")
	ends(t, undisturbed(t, 150), all...)
}

// All three peers lose power, and the friends' disks are wiped. The starter has fetched their files.
func TestPowerCut(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	const steps = 600
	powerCut(t, smallRun(steps), undisturbed(t, steps), "--save-every=1s", "--slow=20")
}

func powerCut(t *testing.T, run *shoal.RunFile, hash string, flags ...string) {
	mine, file, dir := newLaptop(t), writeRun(t, run), rundir.CheckpointsName(run.Name)
	all := []*program{mine.start(t, append([]string{"up", file, "--peers", "3"}, flags...)...)}
	link := all[0].line(t, "shoal:")
	all = append(all, newLaptop(t).start(t, "join", link), newLaptop(t).start(t, "join", link))
	all[0].find(t, "comes after a whole checkpoint", func(string) bool { return wholeStep(mine.dir+"/"+dir) > 0 })
	cutPower(t, all...)
	alone := mine.start(t, "up", file, "--checkpoint", dir, "--resume")
	t.Log(alone.line(t, "resuming from the checkpoint of step "))
	ends(t, hash, alone)
}

func cutPower(t *testing.T, all ...*program) {
	for _, p := range all {
		p.cmd.Process.Kill()
	}
	for _, p := range all {
		p.end(t, patient)
	}
}

// private returns the folder in which the laptop saves the run that it has joined, or "".
func (l laptop) private() string { return cmp.Or(l.find("*/shoal/checkpoints/run-*")...) }

// Two peers that each hold everything save whole checkpoints, so either can resume alone. The friend gives no flag.
func TestEitherResumes(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run, mine, friend := smallRun(200), newLaptop(t), newLaptop(t)
	run.Checkpoint.Every = 10
	hash, file := undisturbed(t, 200), writeRun(t, run)
	up := mine.start(t, "up", file, "--peers=2", "--checkpoint=kept", slowly)
	link := up.line(t, "shoal:")
	join := friend.start(t, "join", link, slowly)
	up.find(t, "comes after two whole checkpoints", func(string) bool {
		return wholeStep(mine.dir+"/kept") > 0 && wholeStep(friend.private()) > 0
	})
	cutPower(t, up, join)
	if err := os.Mkdir(friend.private()+"/step-000000190", 0o700); err != nil { // as if the cut came during a save
		t.Fatal(err)
	}
	resume := friend.start(t, "join", link).line(t, "to resume ")
	for _, p := range []*program{friend.paste(t, resume), mine.start(t, "up", file, "--checkpoint=kept", "--resume")} {
		p.line(t, "resuming from the checkpoint of step ")
		ends(t, hash, p)
	}
}

// Four peers without backups each offer 40% of the state. All lose power, and one loses its disk.
func TestOneDiskIsWiped(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run := gptRun(10)
	run.Model.Dim, run.Model.Depth, run.Model.Context, run.Train.Batch, run.Train.Microbatch = 160, 64, 4, 4, 1
	run.Mesh.Backups, run.Mesh.Reshard, run.Data.Path = 0, "true", rundir.Absolute(run.Data.Path)
	one := upAlone(t, run)
	memory := fmt.Sprintf("--memory=%dKiB", one.ModelParameters*16*40/100>>10) // weights, gradients and two moments
	for _, wiped := range []int{0, 2} {
		laptops := []laptop{newLaptop(t), newLaptop(t), newLaptop(t), newLaptop(t)}
		up := laptops[0].up(t, run, 4, "--checkpoint=kept", "--save-every=1s", memory, slowly)
		link := up.line(t, "shoal:")
		all := []*program{up}
		for _, l := range laptops[1:] {
			all = append(all, l.start(t, "join", link, memory, slowly))
		}
		laptops = append(slices.Delete(laptops, wiped, wiped+1), newLaptop(t))
		up.until(t, "each file of a checkpoint is on two disks", func(*shoal.Status) bool {
			entries, _ := checkpoint.List(up.cmd.Dir + "/kept")
			return slices.ContainsFunc(entries, func(e checkpoint.Entry) bool { return e.Err == nil && between(laptops, e) })
		})
		cutPower(t, all...)
		if wiped == 0 {
			up = laptops[0].paste(t, laptops[0].start(t, "join", link, memory).line(t, "to resume ")+" --peers=4")
		} else {
			up = laptops[0].up(t, run, 4, "--checkpoint=kept", "--resume", memory)
		}
		all = withFriends(t, laptops, up, memory)
		t.Log(up.line(t, "resuming from the checkpoint of step "))
		ends(t, one.StateHash, all...)
	}
}

// between reports whether the laptops have all files of a checkpoint between them.
func between(laptops []laptop, e checkpoint.Entry) bool {
	return !slices.ContainsFunc(e.Manifest.Files, func(f checkpoint.File) bool {
		name := filepath.Join(filepath.Base(e.Path), f.Name)
		return !slices.ContainsFunc(laptops, func(l laptop) bool {
			return l.find("kept/"+name) != nil || l.find("*/shoal/checkpoints/*/"+name) != nil
		})
	})
}

// The friend has trained on after the starter left. The next day the run goes on from the friend's checkpoint, whether
// or not the starter waits for it.
func TestFriendHasTheNewerCheckpoint(t *testing.T) {
	parallel(t)
	const steps = 400
	for i, peers := range variants("--peers=1", "--peers=1", "--peers=2", "--peers=2") {
		run := []*shoal.RunFile{smallRun(steps), islandRun(steps)}[i%2]
		hash, mine, friend := upAlone(t, run).StateHash, newLaptop(t), newLaptop(t)
		up := mine.start(t, "up", writeRun(t, run), "--peers=2", "--slow=12")
		link := up.line(t, "shoal:")
		join := friend.start(t, "join", link, "--slow=12")
		join.until(t, "it holds everything", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
		up.cmd.Process.Signal(os.Interrupt)
		resume := up.line(t, "to resume ")
		up.end(t, patient)
		join.after(t, 60)
		join.cmd.Process.Signal(os.Interrupt)
		saved := strings.Fields(join.line(t, "saved       step "))
		join.end(t, patient)
		// The stop may have come while the clock was saving that same step in the cache.
		if err := os.MkdirAll(fmt.Sprintf("%s/step-%09s", friend.private(), saved[2]), 0o777); err != nil {
			t.Fatal(err)
		}

		up = mine.paste(t, resume+" "+peers+map[string]string{"--peers=1": " --slow=400"}[peers])
		up.line(t, "shoal:")
		join = friend.start(t, "join", link)
		first := up
		if peers == "--peers=1" {
			first = join
			up.says(t, "joining the other")
		}
		if from := strings.Fields(first.line(t, "resuming from the checkpoint"))[6]; strings.Trim(from, ",") != saved[2] {
			t.Errorf("resumed from step %s, but the friend had %v", from, saved)
		}
		ends(t, hash, up, join)
		if len(mine.find("*/model.safetensors")) != 1 {
			t.Error("the starter has no model")
		}
	}
}

// The starter has saved its part, and the only peer with the rest was killed before the first checkpoint.
func TestNobodyHasTheRest(t *testing.T) {
	parallel(t)
	const steps = 150
	run, hash, laptops := smallRun(steps), undisturbed(t, steps), []laptop{newLaptop(t), newLaptop(t)}
	run.Mesh.Backups, run.Mesh.Standby = 0, "never"
	all := withFriends(t, laptops, laptops[0].up(t, run, 2, slowly), slowly)
	all[0].until(t, "it has trained", func(s *shoal.Status) bool { return s.Step > 1 })
	all[1].cmd.Process.Signal(os.Kill)
	all[0].cmd.Process.Signal(os.Interrupt)
	all[0].line(t, "saved       a part of step ")
	resume := all[0].line(t, "to resume ")
	all[0].end(t, patient)
	all = withFriends(t, laptops, laptops[0].paste(t, resume))
	all[0].says(t, "the run starts from scratch")
	ends(t, hash, all...)
}

// A run on islands was saved after its last step. When it resumes, the friends whom it waits for see it end.
func TestResumesAtTheEnd(t *testing.T) {
	parallel(t)
	run, laptops := islandRun(10), []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}
	run.Checkpoint.Every = 10
	hash := upAlone(t, run, "--checkpoint", laptops[0].dir+"/kept").StateHash
	ends(t, hash, withFriends(t, laptops, laptops[0].up(t, run, 3, "--checkpoint=kept", "--resume"))...)
}

// The only peer with the data and the base is warned when it leaves. Its friend resumes from its cache.
func TestResumesFromTheCache(t *testing.T) {
	parallel(t)
	run := adapterRun(t, downloaded(t, "llama"), "fp32", 100)
	run.Mesh.Standby = "never"
	hash, mine, friend := upAlone(t, run).StateHash, newLaptop(t), newLaptop(t)
	up := mine.start(t, "up", writeRun(t, run), "--peers=2", slowly)
	join := friend.start(t, "join", up.line(t, "shoal:"), "--cache=fetched", slowly)
	join.until(t, "it holds everything", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
	up.cmd.Process.Signal(os.Interrupt)
	up.says(t, "no other peer has all the data")
	up.line(t, "saved       step ")
	join.after(t, 1)
	join.cmd.Process.Signal(os.Interrupt)
	resume := join.line(t, "to resume ")
	join.end(t, patient)
	friend.paste(t, resume+" --cache=empty").refused(t, "give its folder as --from DIR")
	friend.paste(t, resume+" --cache=empty --from "+quote(run.Model.From)).refused(t, "as in --data chat:")
	again := friend.paste(t, resume)
	again.line(t, "resuming from the checkpoint of step ")
	ends(t, hash, again)
}

// A peer that resumes with only a part of the data waits for one that has the rest.
func TestResumesWithPartOfTheData(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run, mine, friend := gptRun(200), newLaptop(t), newLaptop(t)
	const once = "Neap tide."
	text := strings.Repeat("High tide at noon.\n", 80_000)
	run.Model.Dim, run.Model.Depth, run.Train.Batch = 16, 1, 8
	run.Data.Path = saveAs(t, mine.dir, "long.txt", text+once+text)
	hash := upAlone(t, run).StateHash
	up := mine.start(t, "up", writeRun(t, run), "--peers=2", slowly)
	join := friend.start(t, "join", up.line(t, "shoal:"), slowly)
	join.line(t, "step ")
	mine.pause(t)
	resume := join.line(t, "to resume ")
	up.end(t, patient)
	join.end(t, patient)
	for _, file := range friend.find("*/shoal/chunks/*") {
		if chunk, _ := os.ReadFile(file); strings.Contains(string(chunk), once) {
			os.Remove(file)
		}
	}
	up = friend.paste(t, resume+" --peers=1")
	link := up.line(t, "shoal:")
	up.says(t, "waiting for somebody who has the run's data")
	ends(t, hash, up, mine.start(t, "join", link, "--data=long.txt"))
}

// The base's folder is overwritten during a run. The weights are no longer needed, because they have been converted.
// Without the other files a joiner is refused, and the starter, who can mend it, is told.
func TestBaseIsOverwritten(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run := adapterRun(t, downloaded(t, "llama"), "fp32", 100_000)
	up := newLaptop(t).up(t, run, 1, slowly)
	link := up.line(t, "shoal:")
	up.line(t, "step ")
	saveAs(t, run.Model.From, "model.safetensors", "another model")
	friend := newLaptop(t).start(t, "join", link)
	friend.line(t, "step ")
	friend.cmd.Process.Signal(os.Interrupt)
	friend.end(t, patient)
	saveAs(t, run.Model.From, "tokenizer.json", "another tokenizer")
	newLaptop(t).start(t, "join", link).refused(t, "its files changed since the run began")
	up.says(t, "other peers can't fetch the model from this one: data: "+run.Model.From)
}

// A run that diverges on islands fails, however short its rounds are.
func TestDivergesOnIslands(t *testing.T) {
	parallel(t)
	run := islandRun(300)
	run.Train.LR, run.Train.WeightDecay, run.Train.Schedule, run.Train.Inner = 100, 1, "constant", 10
	newLaptop(t).start(t, "up", writeRun(t, run)).refused(t, "gradients are not finite")
}

func wholeStep(dir string) int { return rundir.Saved(dir).Whole() }
