package fsdp

import (
	"cmp"
	"fmt"
	"slices"

	"shoal/kernel"
)

// In a pipeline, activations and their gradients are taken as they arrive, and wait here for their turn. Only the first
// leg holds microbatches back, so no two members can wait for each other (docs/internals/protocol.md, rule 58).

// flow is a member's part in the pipeline during one attempt.
type flow struct {
	course
	window  int       // the most microbatches in flight
	passing []passing // data on its way to other legs

	// Guarded by the attempt's lock.
	inputs  [][]int         // by microbatch that has been loaded: see course.inputLens
	loaded  chan struct{}   // closed and replaced when inputs grows
	awaited map[visit]bool  // backward visits whose forward pass is done
	inbox   map[visit]*mail // data that has begun to arrive
	due     []visit         // those in inbox that are complete
}

type mail struct {
	data []byte
	got  int // bytes
}

type passing struct {
	bytes int
	done  func() error
}

// newFlow returns nil unless the current attempt is a pipeline's. A member that is alone needs none.
func (e *Engine) newFlow() (*flow, error) {
	if e.cfg.Strategy != Pipeline || e.place.Size == 1 {
		return nil, nil
	}
	c, err := newCourse(e.layout, e.place.Owner, e.trains())
	return &flow{course: c, window: Window(e.cfg.InFlight, len(c.legs)), loaded: make(chan struct{}),
		awaited: map[visit]bool{}, inbox: map[visit]*mail{}}, err
}

// Window returns the most microbatches in flight on a route with this many legs; see Config.InFlight. One for each leg
// would leave a leg idle whenever a microbatch is on the wire.
func Window(inFlight, legs int) int { return cmp.Or(inFlight, 2*legs) }

// announce lets the data of these microbatches in, now that its length is known. They follow those announced before.
func (a *attempt) announce(list []*microbatch) {
	f := a.flow
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range list {
		f.inputs = append(f.inputs, f.inputLens(a.e.stages, m.DeviceBatch))
	}
	close(f.loaded)
	f.loaded = make(chan struct{})
}

// mailFor returns the place for the data that source sends with a tag. If the sender is ahead, it waits until this
// member has read the samples. The caller holds a.mu.
func (a *attempt) mailFor(tag, source int) (visit, *mail, error) {
	f := a.flow
	if f == nil || tag < 0 {
		return visit{}, nil, fmt.Errorf("fsdp: activations from rank %d, but there is no pipeline", source)
	}
	v := f.visit(tag)
	if from := f.from(v); from < 0 || f.legs[from].Rank != source || f.legs[v.leg].Rank != a.e.rank {
		return v, nil, fmt.Errorf("fsdp: rank %d sent activations for leg %d, which is not on the route", source, v.leg)
	}
	if a.want > 0 && v.number >= a.want {
		return v, nil, fmt.Errorf("fsdp: rank %d sent activations of microbatch %d of %d", source, v.number, a.want)
	}
	for v.number >= len(f.inputs) {
		loaded := f.loaded
		a.mu.Unlock()
		select {
		case <-loaded:
		case <-a.ctx.Done():
		}
		if a.mu.Lock(); a.ctx.Err() != nil {
			return v, nil, ErrClosed
		}
	}
	switch {
	case f.inbox[v] != nil:
	case v.back && !f.awaited[v]:
		return v, nil, fmt.Errorf("fsdp: rank %d sent microbatch %d back before it got it", source, v.number)
	case len(f.inbox) >= f.window:
		return v, nil, fmt.Errorf("fsdp: rank %d sent more than %d microbatches at once", source, f.window)
	default:
		f.inbox[v] = &mail{data: make([]byte, 4*f.elements(v, f.inputs[v.number]))}
		a.e.dev.Meter().Add(kernel.Activations, int64(len(f.inbox[v].data)))
	}
	return v, f.inbox[v], nil
}

// addActivation stores a piece of a visit's data.
func (a *attempt) addActivation(tag, source, offset int, data []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	v, m, err := a.mailFor(tag, source)
	if err != nil {
		return err
	}
	if offset != m.got/4 || len(data) > len(m.data)-m.got {
		return fmt.Errorf("fsdp: activations of microbatch %d from rank %d: %d elements at offset %d do not fit in %d",
			v.number, source, len(data)/4, offset, len(m.data)/4)
	}
	m.got += copy(m.data[m.got:], data)
	return nil
}

// activationDone makes a visit due.
func (a *attempt) activationDone(tag, source int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	v, m, err := a.mailFor(tag, source)
	if err != nil {
		return err
	}
	if m.got != len(m.data) {
		return fmt.Errorf("fsdp: microbatch %d has %d elements from rank %d, want %d",
			v.number, m.got/4, source, len(m.data)/4)
	}
	delete(a.flow.awaited, v)
	a.flow.due = append(a.flow.due, v)
	a.tellNews()
	return nil
}

// takeDue returns the most urgent visit whose data is here. Backward passes come first, because they free memory, and
// then later legs, which are nearer to theirs.
func (a *attempt) takeDue() (v visit, data []byte, ok bool) {
	f := a.flow
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(f.due) == 0 {
		return v, nil, false
	}
	urgency := func(v visit) int {
		if v.back {
			return 2*len(f.legs) - v.leg
		}
		return v.leg
	}
	v = slices.MinFunc(f.due, func(a, b visit) int { return cmp.Or(urgency(b)-urgency(a), a.number-b.number) })
	f.due, data = slices.DeleteFunc(f.due, func(o visit) bool { return o == v }), f.inbox[v].data
	delete(f.inbox, v)
	a.e.dev.Meter().Add(kernel.Activations, -int64(len(data)))
	return v, data, true
}

// send passes the data of a visit to its leg. It waits only for data that was sent long ago.
func (a *attempt) send(v visit, data []byte) error {
	e, f := a.e, a.flow
	to, tag := f.legs[v.leg].Rank, f.tag(v)
	if to == e.rank { // a credit, in a ring
		return cmp.Or(a.addActivation(tag, to, 0, data), a.activationDone(tag, to))
	}
	parts := make([][]byte, e.place.Size)
	parts[to] = data
	e.dev.Meter().Add(kernel.Activations, int64(len(data)))
	f.passing = append(f.passing, passing{len(data), e.peers.Give(a.ctx, Activation, uint32(tag), parts, 1)})
	return a.awaitPassing(f.window + 1)
}

// awaitPassing waits until at most n visits' data is still on its way.
func (a *attempt) awaitPassing(n int) (err error) {
	f := a.flow
	for ; len(f.passing) > n; f.passing = slices.Delete(f.passing, 0, 1) {
		err = cmp.Or(err, f.passing[0].done())
		a.e.dev.Meter().Add(kernel.Activations, -int64(f.passing[0].bytes))
	}
	if err != nil {
		return interrupted{fmt.Errorf("fsdp: send activations at step %d: %w", a.e.step, err)}
	}
	return nil
}

// endFlow drops what is left when the attempt has ended and its sink is closed.
func (a *attempt) endFlow() {
	if a.flow == nil {
		return
	}
	_ = a.awaitPassing(0) // returns promptly, since a.ctx is cancelled
	for _, m := range a.flow.inbox {
		a.e.dev.Meter().Add(kernel.Activations, -int64(len(m.data)))
	}
	clear(a.flow.inbox)
}
