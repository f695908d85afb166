// Package preview asks the model of a run a few questions, before training and at evaluations, so that people can see
// what it has learned. It works on a copy of the parameters and a device of its own, so it can't change the result.
//
//	preview.go   when the questions are asked
//	budget.go    how long that may take
//	text.go      questions for a language model
//	picture.go   pictures for a vision model
package preview

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/generate"
	"shoal/internal/island"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
)

// Config configures a Previewer.
type Config struct {
	Task    *task.Task // its base must be loaded
	Prompts []string   // see shoal.Config.Prompts
	Kernel  string     // see cpu.Config.Path
	Cores   int        // that the peer trains with
	Memory  int64      // bytes of main memory that training leaves
	Log     *slog.Logger
	Alive   func() // called a few times a second while the run waits for answers
	Always  bool   // for tests: there is no budget, and the run waits for all answers
}

// A quiz is the questions for one kind of model.
type quiz interface {
	// questions returns the items, without answers.
	questions() []report.Preview
	// open returns a function that answers question i, or as much of it as it can until late returns true. before says
	// that the parameters are those before training.
	open(dev kernel.Device, params map[string]kernel.Buffer, base generate.Base, before bool) (answer, func())
}

type answer func(ctx context.Context, i int, late func() bool) (string, error)

// Previewer is an fsdp.Viewer. Only Current and Close may be called beside the goroutine that trains.
type Previewer struct {
	cfg     Config
	quiz    quiz // nil if there can't be any answers
	model   model.Model
	budget  *budget
	current atomic.Pointer[report.Previews]

	started  bool
	incoming map[string][]float32
	ended    bool // it has the answers of the run's result

	life    context.Context
	end     context.CancelFunc
	working sync.WaitGroup
	busy    atomic.Bool
	drop    context.CancelFunc // ends the work on answers that are no longer the newest; may be nil
}

var _ fsdp.Viewer = (*Previewer)(nil)

// New fails only if a prompt is wrong. Anything else that rules previews out becomes their Note.
func New(cfg Config) (*Previewer, error) {
	t, began := cfg.Task, time.Now()
	p := &Previewer{cfg: cfg, budget: newBudget(t.Run.Train.Steps), incoming: map[string][]float32{}}
	p.life, p.end = context.WithCancel(context.Background())
	first := &report.Previews{Private: len(cfg.Prompts) == 0 && t.Chunks != nil, Items: []report.Preview{}}
	q, err := p.newQuiz()
	if _, wrong := errors.AsType[*setting.ConfigError](err); wrong {
		return nil, err
	} else if err != nil {
		first.Note = err.Error()
	} else {
		p.quiz, first.Items = q, q.questions()
	}
	p.budget.charge(time.Since(began))
	p.current.Store(first.Clean())
	return p, nil
}

func (p *Previewer) newQuiz() (q quiz, err error) {
	t := p.cfg.Task
	_, local := t.Chunks.(*data.Local)
	switch need := 4 * int64(t.Layout().Parameters()); {
	case t.Run.Model.Type == runfile.Custom:
		return nil, errors.New("a program's own model can't be asked")
	case len(p.cfg.Prompts) == 0 && t.Eval == nil:
		return nil, errors.New("no samples are held out, and no prompts were chosen")
	case len(p.cfg.Prompts) == 0 && t.Chunks != nil && !local:
		return nil, errors.New("the peer that started the run doesn't have the data files, and no prompts were chosen")
	case need > p.cfg.Memory:
		return nil, fmt.Errorf("a copy of the model takes %s, and the peer that started the run can spare only %s",
			report.Bytes(need), report.Bytes(max(0, p.cfg.Memory)))
	case t.Base != nil && t.Base.NeedsPeers():
		return nil, errors.New("the peer that started the run has only a part of the base")
	}
	if p.model, err = task.BuildTrained(t.Run); err != nil {
		return nil, err
	}
	if language, ok := p.model.(model.LanguageModel); ok {
		return newTexts(t, language, p.cfg.Prompts)
	}
	return newPictures(t, p.model, p.cfg.Prompts)
}

func wrongPrompt(err error) error { return setting.Invalid("preview", err) }

// Current returns the newest answers. They are never modified.
func (p *Previewer) Current() *report.Previews { return p.current.Load() }

// change publishes a changed copy of the answers. Only one goroutine at a time calls it.
func (p *Previewer) change(f func(*report.Previews)) {
	next := *p.Current()
	next.Items, next.Seconds = slices.Clone(next.Items), p.budget.seconds()
	f(&next)
	p.current.Store(next.Clean())
}

// Start begins with the answers before training, unless the run has them already. It stands at this step, and has the
// earlier answers, which may be nil. Only the first call has an effect.
func (p *Previewer) Start(step int, earlier *report.Previews) {
	if p.started {
		return
	}
	p.started = true
	p.budget.start(step)
	if now := p.Current(); earlier != nil && len(earlier.Items) > 0 && (p.quiz == nil || sameQuestions(now, earlier)) {
		p.change(func(v *report.Previews) { v.Private, v.Step, v.Items = earlier.Private, earlier.Step, earlier.Items })
	}
	t := p.cfg.Task
	_, local := t.ParentChunks.(*data.Local)
	known := !slices.ContainsFunc(p.Current().Items, func(item report.Preview) bool { return item.Before == "" })
	if p.quiz == nil || known || !t.Seeded() && (!local || t.Run.Model.From == "") { // no download for this
		return
	}
	p.ask(p.life, pass{before: true})
}

// sameQuestions reports whether the earlier answers are to the first of the present questions.
func sameQuestions(now, earlier *report.Previews) bool {
	n := len(earlier.Items)
	return now.Private == earlier.Private && (n == len(now.Items) || n < len(now.Items) && now.Items[0].Expected != "") &&
		slices.EqualFunc(now.Items[:n], earlier.Items, func(a, b report.Preview) bool {
			return a.Prompt == b.Prompt && a.Picture == b.Picture
		})
}

// Advance notes that the run has committed this step.
func (p *Previewer) Advance(step int) { p.budget.advance(step) }

// Wants implements fsdp.Viewer.
func (p *Previewer) Wants(seconds float64) bool {
	train, step := p.cfg.Task.Run.Train, p.budget.step()
	if train.EvalEvery == 0 || (step/train.EvalEvery+1)*train.EvalEvery >= train.Steps {
		return p.quiz != nil && duration(seconds) <= p.budget.forLast()
	}
	return p.Due(seconds)
}

// Due reports whether there is time for new answers in the middle of the run, if the parameters take this long to get.
func (p *Previewer) Due(seconds float64) bool {
	return p.quiz != nil && !p.busy.Load() && (p.cfg.Always || p.budget.due(duration(seconds)))
}

func duration(seconds float64) time.Duration {
	return time.Duration(min(seconds, 1e9) * float64(time.Second))
}

// Add implements fsdp.Viewer.
func (p *Previewer) Add(param model.Param, values []float32) {
	if p.quiz != nil && !p.ended {
		p.incoming[param.Name] = slices.Clone(values)
	}
}

// Look implements fsdp.Viewer.
func (p *Previewer) Look(ctx context.Context, step int, last bool, seconds float64) {
	params := p.incoming
	p.incoming = map[string][]float32{}
	if p.quiz == nil || p.ended || !last && (p.busy.Load() || step == 0) {
		return
	}
	if last {
		if p.budget.finish(); p.drop != nil {
			p.drop()
		}
		p.wait()
	}
	p.ask(ctx, pass{step: step, last: last, params: params, gathering: duration(seconds)})
	p.ended = last && ctx.Err() == nil
}

// Finish is called when the run has taken its last step. If the result has not come, the Note says why.
func (p *Previewer) Finish() {
	if p.quiz == nil || p.ended {
		return
	}
	p.budget.finish()
	p.wait()
	p.change(func(v *report.Previews) {
		v.Note = "the trained model was not asked, because fetching it would have taken too long"
	})
}

// A pass answers all questions once.
type pass struct {
	step         int
	before, last bool
	params       map[string][]float32 // nil if before
	gathering    time.Duration        // for how long the run has waited for params
	waited       bool                 // the run waits for the answers, so they may use all cores
}

// ask makes a pass, beside the training if it can. A pipeline's base changes between two attempts, so there it can't.
func (p *Previewer) ask(ctx context.Context, s pass) {
	t := p.cfg.Task
	if s.waited = s.last || p.cfg.Always || t.Base != nil && t.Pipelined(); !s.waited {
		ctx = p.life
	}
	ctx, cancel := context.WithCancel(ctx)
	if !s.before {
		p.drop = cancel
	}
	p.busy.Store(true)
	p.working.Go(func() {
		defer p.busy.Store(false)
		defer cancel()
		err := p.answerAll(ctx, s)
		if err == nil || ctx.Err() != nil {
			return
		}
		if p.cfg.Log.Warn("the model could not be asked", "err", err); !errors.Is(err, generate.ErrNotFinite) {
			err = errors.New("see the log of the peer that started the run") // watchers must not learn its paths
		}
		p.change(func(v *report.Previews) { v.Note = "the model could not be asked: " + err.Error() })
	})
	if s.waited {
		p.wait()
	}
}

// wait waits for the current pass, and keeps the other members from giving up on this one.
func (p *Previewer) wait() {
	done := make(chan struct{})
	go func() {
		p.working.Wait()
		close(done)
	}()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
			p.cfg.Alive()
		}
	}
}

func (p *Previewer) answerAll(ctx context.Context, s pass) error {
	threads, divisor := 1, min(p.cfg.Cores, 2) // one thread beside two or more takes at most half of their time
	if s.waited {
		threads, divisor = p.cfg.Cores, 1
	}
	m := p.budget.meter(ctx, s, divisor)
	defer m.stop()
	dev, err := cpu.New(cpu.Config{Threads: threads, Path: p.cfg.Kernel})
	if err != nil {
		return err
	}
	defer dev.Close()
	params, err := p.load(ctx, dev, s)
	if err != nil {
		return err
	}
	var base generate.Base
	if store := p.cfg.Task.Base; store != nil {
		base = store.On(dev).Open
	}
	answer, done := p.quiz.open(dev, params, base, s.before)
	defer done()
	items := slices.Clone(p.Current().Items)
	optional := s.before && len(p.cfg.Prompts) == 0 && p.Current().Step == 0
	for i := range items {
		if optional && i > 0 && !m.affordsMore(i) && !p.cfg.Always {
			items = items[:i]
			break
		}
		part := float64(i+1) / float64(len(items))
		if optional {
			part = 1
		}
		text, err := answer(ctx, i, func() bool { return m.late(part) && !p.cfg.Always })
		if err != nil {
			return err
		}
		if !s.before {
			items[i].Now = text
			continue
		}
		items[i].Before = text
		p.change(func(v *report.Previews) { v.Items[i].Before = text }) // the next may have to wait for the first steps
	}
	m.stop()
	p.change(func(v *report.Previews) {
		if v.Items, v.Note = items, ""; !s.before {
			v.Step = s.step
		} else if p.cfg.Task.Run.Train.EvalEvery == 0 || p.cfg.Task.Eval == nil {
			v.Note = "new answers come at the end, because the run doesn't evaluate before"
		}
	})
	return nil
}

// load puts a pass's parameters on dev without copying them, rounded as they are in training.
func (p *Previewer) load(ctx context.Context, dev kernel.Device, s pass) (params map[string]kernel.Buffer, err error) {
	t := p.cfg.Task
	if s.before {
		if s.params, err = p.initial(ctx); err != nil {
			return nil, err
		}
	}
	params = map[string]kernel.Buffer{}
	for name, values := range s.params {
		if t.ParamType() == kernel.BF16 {
			for i, v := range values {
				values[i] = ref.FromBF16(ref.ToBF16(v))
			}
		}
		params[name] = dev.Share(kernel.F32, kernel.Bytes(values))
	}
	return params, nil
}

func (p *Previewer) initial(ctx context.Context) (map[string][]float32, error) {
	t, params := p.cfg.Task, map[string][]float32{}
	return params, t.WithInitial(ctx, func(read island.Reader) error {
		for _, u := range p.model.Units() {
			for _, param := range u.Params {
				values := make([]float32, param.Len())
				if params[param.Name] = values; ctx.Err() != nil {
					return context.Cause(ctx)
				} else if read == nil {
					fsdp.InitialValues(param, t.Run.Train.Seed, 0, values)
				} else if err := read(param.Name, 0, values); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// Close stops the work. The task may be closed afterwards.
func (p *Previewer) Close() {
	p.end()
	p.working.Wait()
}
