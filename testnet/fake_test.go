package testnet

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/sysinfo"
	"shoal/runfile"
)

// A fake peer is a process that looks like shoal to testnet. The fakes of a run share a file that the first writes
// when all are there, and its age determines the current step.
// They compute nothing, so killing one loses nothing.

// fakeEnv turns the test binary into a fake peer. Its value names the fake's defect, or is "good".
const fakeEnv = "SHOAL_TESTNET_FAKE"

// fakeStep is how long a step takes.
const fakeStep = 2 * time.Millisecond

// fakeLink starts a fake's link. The process id and the path of the run file follow.
const fakeLink = "shoal:fake:"

type fake struct {
	events *Events
	dir    string // a file for each fake of the run, named after its process
	pauses *Pauses
	step   time.Duration
}

// fakePeer is the whole program: `up FILE ...` or `join LINK ...`.
func fakePeer(args []string, wrong string) int {
	file, by := args[1], ""
	if args[0] == "join" {
		by, file, _ = strings.Cut(strings.TrimPrefix(file, fakeLink), ":")
	}
	begun := filepath.Join(filepath.Dir(file), "begun") // it holds the first fake's process id
	first, err := os.ReadFile(begun)
	late := err == nil
	if late && wrong == "asks late" && by == string(first) && gone(by, time.Minute) {
		os.Stderr.WriteString("shoal: it can't be reached\n")
		return 1
	}
	text, err := os.ReadFile(file)
	if err != nil {
		os.Stderr.WriteString("shoal: no such run\n")
		return 1
	}
	run, err := runfile.Parse(text)
	if err != nil {
		panic(err)
	}
	f := &fake{events: NewEvents(os.Stdout), dir: filepath.Dir(file)}
	f.pauses = NewPauses(f.events, f.standing)
	for i, a := range args {
		if a == "--pause" {
			if err := f.pauses.Add(args[i+1]); err != nil {
				panic(err)
			}
		}
	}
	me := filepath.Join(f.dir, f.id())
	if err := os.WriteFile(me, nil, 0o600); err != nil {
		panic(err)
	}
	leave := make(chan os.Signal, 1)
	signal.Notify(leave, os.Interrupt)
	go func() {
		<-leave
		os.Remove(me)
		os.Exit(130)
	}()
	go func() {
		f.pauses.Serve(os.Stdin)
		os.Exit(130)
	}()
	f.events.Self(f.id())
	f.events.Link(fakeLink + strconv.Itoa(os.Getpid()) + ":" + file)
	hash := "one hash"
	if wrong == "forks" && args[0] == "join" {
		hash = "another hash"
	}
	f.step = fakeStep
	if slices.Contains(args, "--slow") {
		f.step *= 5
	}
	began, step := f.begin(begun, args), 0
	if late {
		step = int(time.Since(began) / f.step)
	}
	f.train(&run, began, step, wrong)
	if wrong == "all miss the end" || strings.HasPrefix(wrong, "joiners miss the end") && args[0] == "join" {
		os.Stderr.WriteString("shoal: the run has ended without this peer\n")
		return 1
	}
	if wrong == "joiners miss the end and are needed" {
		s := f.standing()
		for s.Stuck = "waiting for them"; ; <-time.After(10 * fakeStep) {
			f.events.Standing(s)
		}
	}
	f.events.Report(&shoal.Report{StateHash: hash, Steps: run.Train.Steps, RunID: f.id()})
	return 0
}

func (f *fake) id() string { return "fake-" + strconv.Itoa(os.Getpid()) }

// begin returns when the run began. Like a real run, it waits for its first peers: on a busy machine they might
// otherwise start after a fault, and nobody would report the steps between.
func (f *fake) begin(begun string, args []string) time.Time {
	want := 1
	if i := slices.Index(args, "--peers"); i >= 0 {
		want, _ = strconv.Atoi(args[i+1])
	}
	tick := time.NewTicker(fakeStep)
	defer tick.Stop()
	for ; ; <-tick.C {
		if args[0] == "up" && len(f.standing().Members) >= want {
			if err := durable.Write(begun, []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
				panic(err)
			}
		}
		if info, err := os.Stat(begun); err == nil {
			return info.ModTime()
		}
	}
}

// train commits each step when it is due. A late joiner starts at the current step.
func (f *fake) train(run *runfile.Run, began time.Time, step int, wrong string) {
	batch, err := batches(context.Background(), run, "")
	if err != nil {
		panic(err)
	}
	samples := int64(0)
	f.events.Standing(f.standing())
	for step++; step <= run.Train.Steps; step++ {
		for _, phase := range []string{"gather", "forward", "backward", "ready"} {
			f.pauses.At(step, phase)
		}
		<-time.After(time.Until(began.Add(time.Duration(step) * f.step)))
		f.pauses.At(step, "commit")
		samples += batch(step)
		if wrong == "doubles" && step == run.Train.Steps/2 {
			samples += 3
		}
		f.events.Progress(shoal.Progress{Phase: shoal.Training, Step: step, Steps: run.Train.Steps, Samples: samples,
			Peers: 1})
		if step%10 == 0 {
			f.events.Standing(f.standing())
		}
		if wrong == "crashes" && step == run.Train.Steps/2 {
			panic("what now")
		}
		f.pauses.At(step, "update")
	}
}

// standing lists all live fakes as members. The first is the leader.
func (f *fake) standing() Standing {
	files, err := filepath.Glob(filepath.Join(f.dir, "fake-*"))
	if err != nil {
		panic(err)
	}
	s := Standing{Self: f.id(), View: 1, Wanted: 1, Redundancy: 1, Promise: 1, Owns: 9, Holds: 9,
		RSS: sysinfo.RSS(), Streams: 10, Goroutines: 20}
	for _, file := range files {
		if id := filepath.Base(file); exists(strings.TrimPrefix(id, "fake-")) {
			s.Members = append(s.Members, id)
		}
	}
	slices.Sort(s.Members)
	if len(s.Members) > 0 {
		s.Leader = s.Members[0]
	}
	return s
}

// gone reports whether a process exits within the given time.
func gone(pid string, within time.Duration) bool {
	tick := time.NewTicker(fakeStep)
	defer tick.Stop()
	for end := time.Now().Add(within); exists(pid); <-tick.C {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// exists reports whether a process exists and is not a zombie.
func exists(pid string) bool {
	text, err := os.ReadFile(filepath.Join("/proc", pid, "stat"))
	return err == nil && !strings.Contains(string(text), ") Z ")
}
