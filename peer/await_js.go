package peer

import (
	"context"
	"errors"
	"sync"
	"syscall/js"
)

// [Note: calls from JavaScript]
//
// A js.Func lives until it is released, and JavaScript may call it late or never. So the whole process shares a single
// one, onCall. JavaScript is given onCall bound to a number, and garbage-collects that binding itself. On the Go side,
// a table maps the number to a function until the entry is removed.

type callbacks struct {
	mu   sync.Mutex
	last int
	at   map[int]func(js.Value)
}

var calls = callbacks{at: map[int]func(js.Value){}}

// onCall looks up a Go function by its first argument, and calls it with the second.
var onCall = sync.OnceValue(func() js.Func {
	return js.FuncOf(func(_ js.Value, args []js.Value) any {
		var arg js.Value
		if len(args) > 1 {
			arg = args[1]
		}
		calls.mu.Lock()
		f := calls.at[args[0].Int()]
		calls.mu.Unlock()
		if f != nil {
			f(arg)
		}
		return nil
	})
})

// add registers f, which must not block, and returns its number. remove unregisters it.
func (c *callbacks) add(f func(arg js.Value)) (number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last++
	c.at[c.last] = f
	return c.last
}

func (c *callbacks) remove(numbers ...int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range numbers {
		delete(c.at, n)
	}
}

// pending returns the number of functions that JavaScript may still call.
func (c *callbacks) pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.at)
}

// function returns a JavaScript function that calls the Go function with this number.
func function(number int) js.Value { return onCall().Call("bind", js.Null(), number) }

// settled is the outcome of a promise.
type settled struct {
	value js.Value
	err   error // non-nil if the promise was rejected; value is then the reason
}

// then calls f when the promise settles, unless forget is called first. f must not block.
func then(promise js.Value, f func(settled)) (forget func()) {
	var yes, no int
	forget = func() { calls.remove(yes, no) }
	end := func(s settled) {
		forget()
		f(s)
	}
	yes = calls.add(func(v js.Value) { end(settled{value: v}) })
	no = calls.add(func(v js.Value) { end(settled{v, jsError(v)}) })
	promise.Call("then", function(yes), function(no))
	return forget
}

// soon calls f in a new task, after the current task and its microtasks. f must not block.
func soon(f func()) {
	var number int
	number = calls.add(func(js.Value) {
		calls.remove(number)
		f()
	})
	js.Global().Call("setTimeout", function(number), 0)
}

// await waits for a promise. If ctx ends first, the promise's outcome is discarded.
func await(ctx context.Context, promise js.Value) (js.Value, error) {
	c := make(chan settled, 1)
	forget := then(promise, func(s settled) { c <- s })
	select {
	case s := <-c:
		return s.value, s.err
	case <-ctx.Done():
		forget()
		return js.Value{}, context.Cause(ctx)
	}
}

// ignore suppresses the browser's warning about an unhandled rejection.
func ignore(promise js.Value) {
	promise.Call("catch", js.Global().Get("Boolean")) // any function that does nothing
}

// jsError converts a JavaScript exception to a one-line error.
func jsError(v js.Value) error {
	if v.Type() == js.TypeObject {
		if m := v.Get("message"); m.Type() == js.TypeString && m.String() != "" {
			return errors.New(oneLine(m.String()))
		}
	}
	return errors.New(oneLine(js.Global().Call("String", v).String()))
}

// try calls f and returns any JavaScript exception as an error.
func try(f func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case js.Error:
			err = jsError(r.Value)
		default:
			panic(r)
		}
	}()
	f()
	return nil
}

// uint8Array returns the Uint8Array constructor.
var uint8Array = sync.OnceValue(func() js.Value { return js.Global().Get("Uint8Array") })
