// Package work tells the user how far a long piece of work has come. The listener travels in the context, because such
// work lies deep below many commands, and behind functions of the API whose signatures can't change.
package work

import "context"

// A Listener is shoal.Config.OnWork.
type Listener = func(what string, done, total int64)

type key struct{}

// With returns a context whose work is told to l. If l is nil, it returns ctx.
func With(ctx context.Context, l Listener) context.Context {
	if l == nil {
		return ctx
	}
	return context.WithValue(ctx, key{}, l)
}

// Of returns the listener of ctx, or one that does nothing.
func Of(ctx context.Context) Listener {
	if l, ok := ctx.Value(key{}).(Listener); ok {
		return l
	}
	return func(string, int64, int64) {}
}

// A Bar is one piece of work. One goroutine uses it at a time. A nil *Bar tells nothing.
type Bar struct {
	tell        Listener
	what        string
	done, total int64
}

// Begin announces a piece of work. total is 0 if its amount is unknown.
func Begin(ctx context.Context, what string, total int64) *Bar {
	b := &Bar{tell: Of(ctx), what: what, total: total}
	b.Set(0)
	return b
}

// Set says how much is done. Only End finishes the work, so the total may be an estimate.
func (b *Bar) Set(done int64) {
	if b != nil {
		b.done = done
		b.tell(b.what, max(0, min(done, b.total-1)), b.total)
	}
}

// Add says that n more is done.
func (b *Bar) Add(n int64) {
	if b != nil {
		b.Set(b.done + n)
	}
}

// End says that the work is over, even if it has failed.
func (b *Bar) End() {
	if b != nil {
		b.tell(b.what, max(1, b.total), max(1, b.total))
	}
}
