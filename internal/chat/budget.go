package chat

// This file has the functions that a template calls after guard has rewritten it.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ardanlabs/jinja"
)

// ErrRunaway means that a template needs far more time or memory than any real one.
var ErrRunaway = errors.New("it runs away")

const (
	maxRange  = 100_000 // as in Jinja's sandbox
	maxCalls  = 100     // of macros within each other
	turnBytes = 50      // a loop's body costs one step for each time it has this many bytes
	itemBytes = 16      // the cost of an item of a list, besides its text
)

// A budget is what one rendering may still use. It is counted, not timed, so that every machine decides alike.
type budget struct {
	steps, bytes int64
	largest      int64 // bytes of one value
	calls        int
	done         bool // the template has reached its end
}

func newBudget(source string, vars map[string]jinja.Value) *budget {
	var input int64
	for _, v := range vars {
		input += size(v, 1<<40, 0)
	}
	messages := int64(vars["messages"].AsList().Len())
	return &budget{steps: 500_000 + messages*(100+int64(len(source))/10), bytes: 128<<20 + 64*input,
		largest: 1<<20 + 8*input}
}

// size returns about the length of v as text. It stops counting above limit, since v may contain itself.
func size(v jinja.Value, limit int64, depth int) (n int64) {
	switch {
	case depth > maxCalls:
		return limit + 1
	case v.IsString():
		return int64(len(v.AsString()))
	case v.IsList():
		for i := 0; i < v.AsList().Len() && n <= limit; i++ {
			n += itemBytes + size(v.AsList().Get(i), limit-n, depth+1)
		}
	case v.IsDict():
		for i := 0; i < v.AsDict().Len() && n <= limit; i++ {
			key := v.AsDict().Keys[i]
			n += itemBytes + int64(len(key)) + size(get(v, key), limit-n, depth+1)
		}
	}
	return n
}

// spend accounts for a value of n bytes.
func (b *budget) spend(n int64) error {
	if b.bytes -= n; n > b.largest || b.bytes < 0 {
		return fmt.Errorf("%w: it makes too much text", ErrRunaway)
	}
	return nil
}

func (b *budget) step(n int64) error {
	if b.steps -= n; b.steps < 0 || b.calls > maxCalls {
		return fmt.Errorf("%w: it loops or calls itself too often", ErrRunaway)
	}
	return nil
}

// A function gets its arguments by position, and then the named ones. Missing ones are undefined.
type function func(b *budget, args arguments) (jinja.Value, error)

type arguments struct {
	list  []jinja.Value
	named map[string]jinja.Value
}

func (a arguments) get(i int, name string) jinja.Value {
	if i < len(a.list) {
		return a.list[i]
	}
	if v, ok := a.named[name]; ok {
		return v
	}
	return jinja.Undefined()
}

func (a arguments) first() jinja.Value { return a.get(0, "") }

// count returns an optional limit on the number of times, or -1.
func (a arguments) count(i int, name string) int {
	if v := a.get(i, name); v.IsInt() {
		return int(v.AsInt())
	}
	return -1
}

// install adds the functions to a template's variables.
func (b *budget) install(vars map[string]jinja.Value) {
	add := func(name string, f function) {
		vars[name] = jinja.NewCallable(name, func(list []jinja.Value, named map[string]jinja.Value) (jinja.Value, error) {
			return f(b, arguments{list, named})
		})
	}
	for name, f := range guards {
		add(name, f)
	}
	for name, f := range methods {
		add("shoal_"+name, f)
	}
}

var guards = map[string]function{
	"range":        (*budget).numbers,
	"shoal_times":  (*budget).times,
	"shoal_modulo": modulo,
	"shoal_turn": func(b *budget, a arguments) (jinja.Value, error) {
		return jinja.None(), b.step(1 + a.first().AsInt()/turnBytes)
	},
	"shoal_enter": func(b *budget, a arguments) (jinja.Value, error) {
		b.calls++
		return jinja.None(), b.step(1 + a.first().AsInt()/turnBytes)
	},
	"shoal_leave": func(b *budget, _ arguments) (jinja.Value, error) {
		b.calls--
		return jinja.None(), nil
	},
	"shoal_done": func(b *budget, _ arguments) (jinja.Value, error) {
		b.done = true
		return jinja.NewString(""), nil
	},
	"shoal_print": func(b *budget, a arguments) (jinja.Value, error) {
		if err := b.spend(size(a.first(), b.largest, 0)); err != nil {
			return jinja.None(), err
		}
		return jinja.NewString(printed(a.first())), nil
	},
	"shoal_term": func(b *budget, a arguments) (jinja.Value, error) {
		if v := a.first(); v.IsNone() || v.IsUndefined() {
			return v, errors.New(`it uses "+" on a value that is missing`)
		}
		return a.first(), b.spend(shallowSize(a.first()))
	},
	"shoal_input": func(b *budget, a arguments) (jinja.Value, error) {
		return a.first(), b.spend(shallowSize(a.first()) / itemBytes)
	},
	// shoal_grows comes before a filter that may repeat its arguments for each item or line.
	"shoal_grows": func(b *budget, a arguments) (jinja.Value, error) {
		v, each := a.first(), int64(0)
		n := 1 + shallowSize(v)/itemBytes
		if v.IsString() {
			n = 1 + int64(strings.Count(v.AsString(), "\n")+strings.Count(v.AsString(), "{"))
		}
		add := func(arg jinja.Value) {
			if each += size(arg, b.largest, 0); arg.IsInt() {
				each += min(max(arg.AsInt(), 0), b.largest)
			}
		}
		for _, arg := range a.list[1:] {
			add(arg)
		}
		for _, arg := range a.named {
			add(arg)
		}
		return v, b.spend(size(v, b.largest, 0) + n*each)
	},
}

// shallowSize is what it costs to copy v.
func shallowSize(v jinja.Value) int64 {
	switch {
	case v.IsString():
		return int64(len(v.AsString()))
	case v.IsList():
		return itemBytes * int64(v.AsList().Len())
	}
	return 0
}

// numbers implements range.
func (b *budget) numbers(a arguments) (jinja.Value, error) {
	if len(a.list) == 0 || len(a.list) > 3 || slices.ContainsFunc(a.list, func(v jinja.Value) bool { return !v.IsInt() }) {
		return jinja.None(), errors.New("range takes one to three whole numbers")
	}
	start, stop, step := int64(0), a.first().AsInt(), int64(1)
	if len(a.list) > 1 {
		start, stop = stop, a.list[1].AsInt()
	}
	if len(a.list) > 2 {
		step = a.list[2].AsInt()
	}
	var list []jinja.Value
	for i := start; step >= 0 && i < stop || step < 0 && i > stop; i += step {
		if list = append(list, jinja.NewInt(i)); len(list) > maxRange {
			return jinja.None(), fmt.Errorf("%w: a range has more than %d numbers", ErrRunaway, maxRange)
		}
	}
	return jinja.NewList(list), b.step(int64(len(list)) / 10)
}

func (b *budget) times(a arguments) (jinja.Value, error) {
	x, y := a.list[0], a.list[1]
	if y.IsString() || x.IsInt() && y.IsFloat() {
		x, y = y, x
	}
	switch {
	case x.IsInt() && y.IsInt():
		return jinja.NewInt(x.AsInt() * y.AsInt()), nil
	case x.IsFloat() && y.IsInt():
		return jinja.NewFloat(x.AsFloat() * float64(y.AsInt())), nil
	case x.IsFloat() && y.IsFloat():
		return jinja.NewFloat(x.AsFloat() * y.AsFloat()), nil
	case !x.IsString() || !y.IsInt():
		return x, errors.New(`"*" is supported only for numbers and to repeat a text`)
	}
	n := min(max(y.AsInt(), 0), b.largest+1)
	if err := b.spend(n * shallowSize(x)); err != nil {
		return x, err
	}
	return jinja.NewString(strings.Repeat(x.AsString(), int(n))), nil
}

func modulo(_ *budget, a arguments) (jinja.Value, error) {
	x, y := a.list[0], a.list[1]
	if !x.IsInt() || !y.IsInt() || y.AsInt() == 0 {
		return x, errors.New(`"%" is supported only for whole numbers`)
	}
	return jinja.NewInt((x.AsInt()%y.AsInt() + y.AsInt()) % y.AsInt()), nil
}

// methods replaces the methods of strings that the library gets wrong, or that can make a text grow.
var methods = map[string]function{
	"startswith": affix(strings.HasPrefix),
	"endswith":   affix(strings.HasSuffix),
	"replace": func(b *budget, a arguments) (jinja.Value, error) {
		s, old, with := printed(a.first()), printed(a.get(1, "old")), printed(a.get(2, "new"))
		if err := b.spend(int64(len(s)) + int64(strings.Count(s, old))*int64(len(with))); err != nil {
			return jinja.None(), err
		}
		return jinja.NewString(strings.Replace(s, old, with, a.count(3, "count"))), nil
	},
	"split": func(b *budget, a arguments) (jinja.Value, error) {
		s, separator, n := printed(a.first()), a.get(1, "sep"), a.count(2, "maxsplit")
		if !separator.IsString() || separator.AsString() == "" {
			return jinja.None(), errors.New("arguments of split are supported only with a separator")
		}
		if err := b.spend(int64(len(s) + strings.Count(s, separator.AsString())*itemBytes/4)); err != nil {
			return jinja.None(), err
		}
		parts := jinja.NewList(nil)
		for _, part := range strings.SplitN(s, separator.AsString(), cmp.Or(max(n+1, 0), -1)) {
			parts.AsList().Append(jinja.NewString(part))
		}
		return parts, nil
	},
	"find": func(b *budget, a arguments) (jinja.Value, error) {
		s := printed(a.first())
		at := strings.Index(s, printed(a.get(1, "")))
		if len(a.list) > 2 {
			return jinja.None(), errors.New("find is supported only with one argument")
		} else if at >= 0 {
			at = utf8.RuneCountInString(s[:at])
		}
		return jinja.NewInt(int64(at)), b.spend(int64(len(s)) / itemBytes)
	},
}

// affix implements startswith or endswith, which take one text or several.
func affix(has func(s, affix string) bool) function {
	return func(_ *budget, a arguments) (jinja.Value, error) {
		if len(a.list) != 2 {
			return jinja.None(), errors.New("startswith and endswith are supported only with one argument")
		}
		choices := a.list[1:]
		if choices[0].IsList() {
			choices = choices[0].AsList().Items
		}
		return jinja.NewBool(slices.ContainsFunc(choices, func(v jinja.Value) bool {
			return v.IsString() && a.first().IsString() && has(a.first().AsString(), v.AsString())
		})), nil
	}
}
