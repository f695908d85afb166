package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
)

const someToken = "0123456789abcdef0123456789abcdef"

// job is a batch job on a lan, with the variables that torchrun sets.
type job struct {
	*lan
	args []string
}

func newJob(t *testing.T, peers int, run *shoal.RunFile, flags ...string) *job {
	token := saveAs(t, t.TempDir(), "token", someToken+"\n")
	return &job{newLAN(t, peers), append([]string{"run", writeRun(t, run), "--token-file", token}, flags...)}
}

func (j *job) rank(i int, flags ...string) *program {
	j.t.Helper()
	there := []string{"netns", "exec", j.machines[i], "env", "XDG_CACHE_HOME=" + j.caches[i], fmt.Sprint("RANK=", i),
		fmt.Sprint("WORLD_SIZE=", len(j.machines)), "MASTER_ADDR=10.77.0.1", "MASTER_PORT=29500", self(j.t)}
	return startCommand(j.t, "ip", append(append(there, j.args...), flags...)...)
}

// Four peers start in any order and form one run. Rank 0 is killed and restarted, and joins that run. Afterwards the
// token is refused.
func TestRunInCluster(t *testing.T) {
	parallel(t)
	run, hash, slow := paced(t, 4, 15*time.Second)
	out := filepath.Join(t.TempDir(), "model")
	j := newJob(t, 4, run, slow, "--out", out)
	all := make([]*program, 4)
	for _, i := range []int{2, 3} {
		all[i] = j.rank(i)
		all[i].says(t, "waiting for the run at 10.77.0.1:29500")
	}
	if tier.Long() {
		<-time.After(40 * time.Second) // longer than any single dial or search
	}
	all[0] = j.rank(0)
	all[0].line(t, "3 of 4 peers")
	all[1] = j.rank(1)
	id := all[2].safe(t, 1).RunID

	all[0].cmd.Process.Kill()
	all[0].end(t, patient)
	all[0] = j.rank(0)
	all[0].says(t, "the run is already going")
	if s := all[0].until(t, "it is back", func(s *shoal.Status) bool { return s.InView() == 4 }); s.RunID != id {
		t.Errorf("rank 0 is in run %s, the others in %s", s.RunID, id)
	}
	ends(t, hash, all...)
	for _, i := range []int{0, 3} {
		j.rank(i).refused(t, "finished with state hash "+hash[:16]+"; for a new run, give another --job")
	}
	j.caches[0] = t.TempDir() // a new machine knows the run from its model
	j.rank(0).refused(t, "finished with state hash "+hash[:16])
	j.rank(0, "--job", "second").line(t, "1 of 4 peers")
}

// With two peers only rank 0 votes. If it is killed, the other one continues, and keeps the model.
func TestRunSurvivesOnlyVoter(t *testing.T) {
	parallel(t)
	run, hash, slow := paced(t, 2, 4*time.Second)
	out := filepath.Join(t.TempDir(), "model")
	j := newJob(t, 2, run, slow, "--out", out)
	first, second := j.rank(0), j.rank(1)
	second.until(t, "there are backups", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
	first.cmd.Process.Kill()
	ends(t, hash, second)
	if _, err := os.Stat(filepath.Join(out, "model.safetensors")); err != nil {
		t.Error(err)
	}
}

// A job whose peers have all been killed resumes from its checkpoint when it is started again.
func TestRunResumes(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	run, hash, slow := paced(t, 2, 8*time.Second)
	run.Checkpoint.Every = 20
	j := newJob(t, 2, run, slow, "--checkpoint", t.TempDir())
	all := []*program{j.rank(0), j.rank(1)}
	all[0].until(t, "there is a checkpoint", func(s *shoal.Status) bool { return s.Step > 50 })
	for _, p := range all {
		p.cmd.Process.Kill()
		p.end(t, patient)
	}
	all = []*program{j.rank(0), j.rank(1)}
	all[0].says(t, "resuming from the checkpoint of step")
	ends(t, hash, all...)
}

// A scheduler stops all peers at the same moment. They save a checkpoint, and the next start continues from it.
func TestRunIsRequeued(t *testing.T) {
	parallel(t)
	run, hash, slow := paced(t, 3, 4*time.Second)
	j := newJob(t, 3, run, slow, "--checkpoint", t.TempDir())
	all := []*program{j.rank(0), j.rank(1), j.rank(2)}
	all[0].safe(t, 1)
	for _, p := range all {
		p.cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		p.end(t, patient)
	}
	all = []*program{j.rank(0), j.rank(1), j.rank(2)}
	if said := all[0].says(t, "checkpoint"); !strings.Contains(said, "resuming from") {
		t.Fatal(said)
	}
	ends(t, hash, all...)
}

// Rank 0 is the only voter of two peers. Its new process takes the old one's port at once, and joins.
func TestRunRestartsOnlyVoter(t *testing.T) {
	parallel(t)
	j := newJob(t, 2, smallRun(1_000_000), "--slow=20")
	first, second := j.rank(0), j.rank(1)
	second.until(t, "there are backups", func(s *shoal.Status) bool { return s.Step > 0 && s.Redundancy > 0 })
	first.cmd.Process.Kill()
	first.end(t, patient)
	first = j.rank(0)
	first.says(t, "the run is already going")
	first.line(t, "step ")
}

// A new job neither passes off another job's result as its own, nor replaces its model without a word.
func TestRunAfterAnotherJob(t *testing.T) {
	parallel(t)
	run, dir := smallRun(4), t.TempDir()
	run.Checkpoint.Every = 2
	j := newJob(t, 2, run, "--peers", "1", "--out", dir+"/model", "--checkpoint", dir+"/a")
	ends(t, undisturbed(t, 4), j.rank(0))
	j.rank(1).refused(t, "finished with state hash") // it has never run, but it sees the model
	j.rank(0, "--job", "b").refused(t, "the last step of another job")
	j.rank(0, "--job", "b", "--checkpoint", dir+"/b").says(t, "will be replaced")
}

// A job doesn't start from scratch just because its checkpoint has lost a file.
func TestRunKeepsIncompleteCheckpoint(t *testing.T) {
	parallel(t)
	run, dir := smallRun(4), t.TempDir()
	run.Checkpoint.Every = 3
	j := newJob(t, 1, run, "--out", "none", "--checkpoint", dir)
	j.rank(0).end(t, patient)
	files, _ := filepath.Glob(dir + "/step-*/unit-*")
	if len(files) == 0 || os.Remove(files[0]) != nil {
		t.Fatalf("the checkpoint has the files %v", files)
	}
	j.rank(0, "--job", "b").refused(t, "lacks files")
}

// Islands need no particular peer, so the job trains without one that never comes.
func TestRunOnIslandsStopsWaiting(t *testing.T) {
	parallel(t)
	first := newJob(t, 2, islandRun(20), "--wait", "1s").rank(0)
	first.says(t, "only 1 of 2 peers have come")
	ends(t, upAlone(t, islandRun(20)).StateHash, first)
}

func TestRunRefuses(t *testing.T) {
	parallel(t)
	j := newJob(t, 2, smallRun(6))
	j.rank(0).line(t, "1 of 2 peers")
	other := saveAs(t, t.TempDir(), "token", string(inPowerShell("another token, long enough\n")))
	j.rank(1, "--token-file", other, "--wait", "2s").refused(t, "the same token and job")
	j.rank(1, "--token-file", saveAs(t, t.TempDir(), "token", "short")).refused(t, "has 5 characters")
	j.rank(1, "--at", "10.77.0.1:9", "--wait", "1s").refused(t, "nothing answers there: the run is over, or")
	j.rank(1, "--rank", "2").refused(t, "the ranks 0 to 1")
	j.rank(1, "--relay", "10.77.0.1:4001").refused(t, "--relay")
	j.args[1] = writeRun(t, smallRun(7))
	j.rank(1).refused(t, "another run file (this peer's has train.steps: 7)")
	j.start(1, j.args...).refused(t, "add --at HOST:PORT --peers N --rank N")
	j.start(1, j.args[:2]...).refused(t, "needs a token")
}

// slurmConf describes a cluster of one machine. Its arguments are the machine's name and a folder.
const slurmConf = `ClusterName=shoal
SlurmctldHost=%[1]s(127.0.0.1)
SlurmUser=root
AuthType=auth/none
CredType=cred/none
MpiDefault=none
ProctrackType=proctrack/pgid
TaskPlugin=task/none
SlurmdParameters=config_overrides
StateSaveLocation=%[2]s
SlurmdSpoolDir=%[2]s
SlurmctldPidFile=%[2]s/slurmctld.pid
SlurmdPidFile=%[2]s/slurmd.pid
NodeName=localhost NodeHostname=%[1]s NodeAddr=127.0.0.1 CPUs=2
PartitionName=all Nodes=ALL Default=YES State=UP
`

// examples/slurm.sh runs two tasks under a real Slurm. Whichever is killed, the other ends with the right hash.
func TestSlurm(t *testing.T) {
	tier.NeedLong(t)
	need.Program(t, "slurmd")
	l, dir := newLAN(t, 1), t.TempDir()
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	conf := saveAs(t, dir, "slurm.conf", fmt.Sprintf(slurmConf, host, dir))
	saveAs(t, dir, "cgroup.conf", "CgroupPlugin=cgroup/v1\n") // unused, but slurmd would search /sys/fs/cgroup
	slurm := func(args ...string) *program {
		there := []string{"netns", "exec", l.machines[0], "env", "SLURM_CONF=" + conf, "XDG_CACHE_HOME=" + l.caches[0]}
		return startCommand(t, "ip", append(there, args...)...)
	}
	for _, daemon := range []*program{slurm("slurmctld", "-D", "-i"), slurm("slurmd", "-D", "-N", "localhost")} {
		t.Cleanup(func() { // it has to end its own child processes
			daemon.cmd.Process.Signal(syscall.SIGTERM)
			daemon.end(t, patient)
		})
	}
	run, hash, slow := paced(t, 2, 5*time.Second)
	script, err := filepath.Abs("../../../examples/slurm.sh")
	if err != nil {
		t.Fatal(err)
	}
	// The wrapper slows the peer down, and leaves its process id where the test can find it.
	wrapper := saveAs(t, dir, "shoal",
		fmt.Sprintf("#!/bin/sh\necho $$ >$OUT/pid$SLURM_PROCID\nexec %s \"$@\" %s\n", self(t), slow))
	if err := os.Chmod(wrapper, 0o700); err != nil {
		t.Fatal(err)
	}
	for victim := range 2 {
		out := t.TempDir()
		batch := slurm("SHOAL="+wrapper, "OUT="+out, "sbatch", "--wait", "--nodes=1", "--ntasks-per-node=2",
			"--cpus-per-task=1", "--output="+out+"/log", script, writeRun(t, run))
		log := startCommand(t, "tail", "-n", "+1", "-F", out+"/log")
		log.line(t, "step 1/")
		var pid int
		text, err := os.ReadFile(fmt.Sprint(out, "/pid", victim))
		if fmt.Sscan(string(text), &pid); err != nil || pid == 0 {
			t.Fatalf("task %d has the process id %q, %v", victim, text, err)
		}
		syscall.Kill(pid, syscall.SIGKILL)
		batch.end(t, patient)
		if r := readReport(t, out+"/report"); r.StateHash != hash || len(r.Views[0].Members) != 2 || len(r.Peers) != 1 {
			t.Errorf("task %d was killed: hash %s, want %s; views %+v", victim, r.StateHash, hash, r.Views)
		}
	}
}
