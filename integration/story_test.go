package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/png"
	"io"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/report"
)

// chatting returns a short run on chats, whose rate is so high that each evaluation has other answers.
func chatting(t *testing.T, parent, more string) *shoal.RunFile {
	t.Helper()
	var lines []byte
	for i := range 30 {
		lines = fmt.Appendf(lines, `{"messages": [{"role": "system", "content": "Count."}, `+
			`{"role": "user", "content": "secret %d"}, {"role": "assistant", "content": "pier %d"}]}`+"\n", i, i+1)
	}
	path := filepath.Join(t.TempDir(), "chats.jsonl")
	if err := os.WriteFile(path, lines, 0o600); err != nil {
		t.Fatal(err)
	}
	run, err := shoal.ParseRunFile(fmt.Appendf(nil, "model: {from: '%s'}\ndata: {source: chat, path: '%s'}\n"+
		"train: {steps: 8, batch: 4, microbatch: 1, eval_every: 4, lr: 0.004}\nmesh: {backups: 0, standby: never}\n%s",
		parent, path, more))
	if err != nil {
		t.Fatal(err)
	}
	return &run
}

// previewing makes a peer ask at every evaluation. The map gets the answers by step.
func previewing(c *shoal.Config) map[int][]report.Preview {
	c.Previews, hooksOf(c).EveryPreview = true, true
	return watchPreviews(c)
}

func watchPreviews(c *shoal.Config) map[int][]report.Preview {
	var live *shoal.Live
	seen := map[int][]report.Preview{}
	c.OnLive = func(l *shoal.Live) { live = l }
	c.Progress = func(shoal.Progress) {
		if p := live.Status().Previews; p != nil {
			seen[p.Step] = p.Items
		}
	}
	return seen
}

// However the work is shared, all members get the answers that a lone peer gets, and the result is that of a run
// without any. The last answer is what the saved model says.
func TestPreviews(t *testing.T) {
	tier.NeedFull(t)
	parent := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	for name, more := range map[string]string{"all parameters": "", "adapters": "lora: {rank: 2}"} {
		for _, mode := range []string{"fsdp", "pipeline", "islands"} {
			t.Run(name+", "+mode, func(t *testing.T) {
				run := chatting(t, parent, more)
				if mode == "islands" {
					onIslands(run)
				} else {
					run.Mesh.Strategy = mode
				}
				configure := func(n int) []shoal.Config {
					cfgs := peers(n, func(_ int, c *shoal.Config) { c.Cache = t.TempDir() })
					cfgs[0].RunFile = run
					return cfgs
				}
				plain := runTogether(t, configure(1)...)[0]
				alone := configure(1)
				alone[0].Out = t.TempDir()
				want := previewing(&alone[0])
				last := runTogether(t, alone...)[0].Previews
				if last == nil || last.Step != 8 || len(last.Items) != 3 || !last.Private || last.Note != "" {
					t.Fatalf("got %+v", last)
				}
				item := last.Items[0]
				if item.Prompt != "secret 27" || item.Expected != "pier 28" || item.Before == "" ||
					len(want[4]) != 3 || want[4][0].Now == item.Before {
					t.Errorf("got %+v, and after step 4 %+v", item, want[4])
				}
				if !run.LoRA.On() { // an adapter can't be opened without its base
					checkAnswer(t, alone[0].Out, item)
				}

				cfgs := configure(2)
				previewing(&cfgs[0])
				got := watchPreviews(&cfgs[1])
				for _, r := range runTogether(t, cfgs...) {
					if sameRun(t, plain, r); r.Previews.Step != 8 || !slices.Equal(r.Previews.Items, last.Items) {
						t.Errorf("got %+v, want %+v", r.Previews, last)
					}
					checkShares(t, r, 2, 7*4+3)
				}
				if !slices.Equal(got[4], want[4]) {
					t.Errorf("after step 4, the other member has %+v, want %+v", got[4], want[4])
				}
			})
		}
	}
}

func checkAnswer(t *testing.T, dir string, item report.Preview) {
	t.Helper()
	m := must(shoal.OpenTrained(dir))
	defer m.Close()
	a := must(m.Chat(t.Context(), io.Discard, []shoal.Message{{Role: "system", Content: "Count."}},
		shoal.Sampling{Prompt: item.Prompt, Tokens: 128}))
	want := (&report.Previews{Items: []report.Preview{{Now: a.Text}}}).Clean().Items[0].Now
	if got := strings.TrimSuffix(item.Now, "…"); got != strings.TrimSuffix(want, "…") {
		t.Errorf("the preview says %q, the saved model %q", got, want)
	}
}

// checkShares checks that n devices have the run's samples between them.
func checkShares(t *testing.T, r *shoal.Report, n int, samples float64) {
	t.Helper()
	var sum, shares float64
	for _, c := range r.Contributors {
		sum, shares = sum+c.Samples, shares+c.Share
	}
	if len(r.Contributors) != n || math.Abs(sum-samples) > 1e-6 || math.Abs(shares-1) > 1e-9 {
		t.Errorf("want %d devices with %v samples, got %v in %+v", n, samples, sum, r.Contributors)
	}
}

// smallSamples is how many samples the small run learns from: four epochs and two steps.
const smallSamples = 4*100 + 2*16

// A watcher sees the owner's prompts and generated digits, and nothing of the files.
func TestWatchersSeeNoData(t *testing.T) {
	tier.NeedFull(t)
	parent := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	for _, prompts := range [][]string{nil, {"<b>mine</b>\x1b[2J"}} {
		var live *shoal.Live
		runTogether(t, shoal.Config{RunFile: chatting(t, parent, ""), Previews: true, Prompts: prompts, Cores: 1,
			OnLive: func(l *shoal.Live) { live = l }})
		s := live.Status()
		member, watcher := string(must(json.Marshal(s))), s.WithoutData()
		if strings.Contains(member, "secret 27") != (prompts == nil) || len(s.HeldOut) != 3 || s.HeldOut[2][0] != 8 {
			t.Errorf("with the prompts %q, a member sees %s", prompts, member)
		}
		items := watcher.Previews.Items
		if text := string(must(json.Marshal(watcher))); strings.Contains(text, "secret") || len(items) != len(prompts) {
			t.Errorf("with the prompts %q, a watcher sees %s", prompts, text)
		} else if prompts != nil && (items[0].Prompt != "<b>mine</b> [2J" || items[0].Now == "" || items[0].Expected != "") {
			t.Errorf("a watcher sees %+v", items)
		}
	}
}

// The guesses are those of the kept model: as many are right as in its evaluation on the same pictures.
func TestGuesses(t *testing.T) {
	tier.NeedFull(t)
	r := runTogether(t, peers(1, func(_ int, c *shoal.Config) {
		c.Previews, c.RunFile.Data.Eval, c.RunFile.Train.EvalEvery, c.RunFile.Train.Keep = true, 6, 3, "best"
		hooksOf(c).EveryPreview = true
	})...)[0]
	right := 0.0
	for _, item := range r.Previews.Items {
		if !strings.HasPrefix(item.Picture, "data:image/png;base64,") || item.Before == "" {
			t.Errorf("got %+v", item)
		}
		if item.Now == item.Expected {
			right++
		}
	}
	if p := r.Previews; p.Private || len(p.Items) != 6 || p.Step != r.Kept.Step || right/6 != r.Kept.Accuracy {
		t.Errorf("%v right after step %d, but the kept model has %+v", right, p.Step, r.Kept)
	}

	path := filepath.Join(t.TempDir(), "black.png")
	f := must(os.Create(path))
	if err := errors.Join(png.Encode(f, image.NewGray(image.Rect(0, 0, 50, 40))), f.Close()); err != nil {
		t.Fatal(err)
	}
	c := peers(1, nil)[0]
	c.Prompts, c.RunFile.Train.Steps = []string{path}, 3
	r = runTogether(t, c)[0]
	if k := r.Previews.Items; len(k) != 1 || k[0].Picture == "" || k[0].Now == "" || k[0].Prompt != "" {
		t.Errorf("got %+v", k)
	}
}

func TestWrongPromptsAndNames(t *testing.T) {
	for want, change := range map[string]func(*shoal.Config){
		"give a picture's file":    func(c *shoal.Config) { c.Prompts = []string{"What is this?"} },
		"give at most 8":           func(c *shoal.Config) { c.Prompts = make([]string, 9) },
		"up to 40 visible":         func(c *shoal.Config) { c.Name = "a\x1b[2J" },
		"the model reads only 16:": func(c *shoal.Config) { onText(t, c).Prompts = []string{strings.Repeat("a", 16)} },
		"give 1 to 600 characters": func(c *shoal.Config) { onText(t, c).Prompts = []string{" "} },
	} {
		c := peers(1, nil)[0]
		change(&c)
		c.Listen = loopback
		_, err := shoal.Run(t.Context(), c)
		if _, wrong := errors.AsType[*shoal.ConfigError](err); !wrong || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func onText(t *testing.T, c *shoal.Config) *shoal.Config {
	c.RunFile, c.Files = tasktest.OnFiles("text"), tasktest.WriteFiles(t, "text")
	return c
}

func TestNoPreviewsHaveAReason(t *testing.T) {
	c := peers(1, nil)[0]
	c.RunFile, c.Files, c.Previews = tasktest.OnFiles("tokens"), tasktest.WriteFiles(t, "tokens"), true
	c.RunFile.Model.Vocab = 300
	var said notices
	c.OnNotice = said.add
	p := runTogether(t, c)[0].Previews
	if p == nil || len(p.Items) != 0 || !strings.Contains(p.Note, "no tokenizer") || said.count("no previews: ") != 1 {
		t.Errorf("got %+v and %q", p, said.lines)
	}
}

// After a pause, the run still knows who has helped and what the model said, and may have other words.
func TestStoryOutlastsAPause(t *testing.T) {
	tier.NeedFull(t)
	for _, mode := range []string{"fsdp", "islands"} {
		t.Run(mode, func(t *testing.T) {
			dir := t.TempDir()
			configure := func(n int, about string) []shoal.Config {
				return peers(n, func(i int, c *shoal.Config) {
					if c.Name = fmt.Sprint(about, i); i == 0 {
						c.RunFile.About, c.RunFile.By, c.RunFile.Train.EvalEvery = about, "Ada", 4
						c.Previews, hooksOf(c).EveryPreview = true, true
					}
					if mode == "islands" {
						inRounds(c)
					}
				})
			}
			cfgs := configure(2, "first")
			for i := range cfgs {
				var live *shoal.Live
				cfgs[i].OnLive = func(l *shoal.Live) { live = l }
				cfgs[i].Progress = func(p shoal.Progress) {
					if p.Step >= 14 {
						live.Pause(dir)
					}
				}
			}
			reports, errs := runAll(t.Context(), func() {}, cfgs)
			if _, paused := errors.AsType[*shoal.PausedError](errs[0]); !paused {
				t.Fatal(errs)
			}
			cfgs = configure(1, "second")
			cfgs[0].Checkpoint, cfgs[0].Resume, hooksOf(&cfgs[0]).EveryPreview = dir, true, false
			seen := watchPreviews(&cfgs[0])
			r, before := runTogether(t, cfgs...)[0], reports[0].Previews
			if before.Step < 8 || !slices.Equal(seen[before.Step], before.Items) || r.Previews.Step != 30 {
				t.Errorf("before the pause %+v, after it %+v", before, seen)
			}
			if checkShares(t, r, 3, smallSamples); r.About != "second" || r.By != "Ada" {
				t.Errorf("about %q, by %q", r.About, r.By)
			}
			for _, c := range r.Contributors {
				if c.Name == "" || c.Here != (c.Name == "second0") {
					t.Errorf("got %+v", c)
				}
			}
			if mode == "fsdp" && r.StateHash != golden(t) {
				t.Errorf("the state hash is %s", r.StateHash)
			}
		})
	}
}

// Steps that the run takes again count once, and a peer that has died keeps its share of those that stand.
func TestSharesAfterARollback(t *testing.T) {
	tier.NeedFull(t)
	var said notices
	reports := runTogether(t, savingPeers(3, t.TempDir(), func(i int, c *shoal.Config) {
		switch c.Name = fmt.Sprint("<i>\"", i); i {
		case 0:
			c.RunFile.Mesh.Backups, c.RunFile.Mesh.LostAfter, c.OnNotice = 0, 1, said.add
		case 2:
			c.Progress = func(p shoal.Progress) {
				if p.Step == 15 {
					runtime.Goexit()
				}
			}
		}
	})...)
	checkShares(t, reports[0], 3, smallSamples)
	list := reports[0].Contributors
	i := slices.IndexFunc(list, func(c report.Contributor) bool { return !c.Here })
	if i < 0 || list[i].Name != `<i>"2` || list[i].Samples == 0 || !reflect.DeepEqual(list, reports[1].Contributors) {
		t.Errorf("got %+v and %+v", list, reports[1].Contributors)
	}
	if said.count(`"<i>\"2"`) == 0 {
		t.Errorf("no notice names the peer: %q", said.lines)
	}
}

// A member that joins late gets the answers and the credits so far.
func TestLateJoinerGetsTheStory(t *testing.T) {
	tier.NeedFull(t)
	cfgs := peers(2, func(_ int, c *shoal.Config) { c.Listen = loopback })
	cfgs[0].RunFile.Train.EvalEvery = 4
	previewing(&cfgs[0])
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var late *shoal.Report
	var joined sync.WaitGroup
	admitted, seen := make(chan struct{}), watchPreviews(&cfgs[1])
	onLive := cfgs[1].OnLive
	cfgs[1].OnLive = func(l *shoal.Live) { onLive(l); close(admitted) }
	joining, stepped := context.WithCancel(ctx)
	defer stepped()
	progress := cfgs[1].Progress
	cfgs[1].Progress = func(p shoal.Progress) { progress(p); stepped() }
	cfgs[0].OnLink = func(link string) { cfgs[1].Link = link }
	cfgs[0].Progress = func(p shoal.Progress) {
		if p.Step < 9 || p.Phase != shoal.Training {
			return
		}
		if p.Step == 9 {
			joined.Go(func() { late = must(shoal.Run(ctx, cfgs[1])) })
			<-admitted
		}
		// The remaining steps could end before the newcomer is filled. But it enters at a commit, so they can't stop.
		select {
		case <-joining.Done():
		case <-time.After(time.Duration(p.Step-8) * 100 * time.Millisecond):
		}
	}
	first := must(shoal.Run(ctx, cfgs[0]))
	joined.Wait()
	if checkShares(t, late, 2, smallSamples); !reflect.DeepEqual(late.Contributors, first.Contributors) || len(seen) < 2 {
		t.Errorf("got %+v and answers for %d steps, want %+v", late.Contributors, len(seen), first.Contributors)
	}
}

// A volunteer that has nobody to confirm it adds nothing, however many islands it computes.
func TestLoneVolunteerHasNoShare(t *testing.T) {
	tier.NeedFull(t)
	run := onIslands(tasktest.Small())
	run.Trust.Volunteers = "twice"
	cfgs := islandPeers(run, 2, 1)
	cfgs[0].Name, cfgs[1].Name = "desk", "phone"
	reports, errs := runWithVolunteers(t.Context(), cfgs)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		checkShares(t, r, 2, smallSamples)
		if c := r.Contributors; c[0].Name != "desk" || c[0].Share != 1 || c[len(c)-1].Name != "phone" || !c[len(c)-1].Here {
			t.Errorf("got %+v", c)
		}
	}
}
