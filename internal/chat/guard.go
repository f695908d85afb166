package chat

// Templates come with downloaded models, and the Jinja library has no limits and no hooks. So this file rewrites a
// template: whatever can repeat or grow, and whatever the library gets wrong, goes through the functions of budget.go.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	maxTemplate = 256 << 10 // bytes; the largest real ones have 20 KiB
	maxBrackets = 50        // within each other
)

var (
	tokenPattern = regexp.MustCompile(`(?s)` + stringLiteral + `|\d+(?:\.\d+(?:[eE][+-]?\d+)?)?|\w+|\*\*|//|[=!<>]=|\S`)
	atomPattern  = regexp.MustCompile(`^[\w'"(\[{]`)
	keywords     = strings.Fields("and or not in is if else")
)

// A tag is a statement or an expression of a template, with the text before it.
type tag struct {
	text        string
	open, close string   // with their signs for white space
	body        []string // it becomes one tag for each
}

// A block is a loop or a macro that has not ended yet.
type block struct {
	tag, offset int
	own, set    []string // the variables that its tag sets, and those that its body does
}

// guard returns the rewritten template.
func guard(source string) (string, error) {
	if len(source) > maxTemplate {
		return "", fmt.Errorf("it has more than %d KiB", maxTemplate>>10)
	}
	var tags []tag
	blocks, done := []block{{}}, 0
	for _, at := range tagPattern.FindAllStringIndex(source, -1) {
		whole := source[at[0]:at[1]]
		if whole[1] == '#' {
			continue
		}
		body := strings.TrimPrefix(whole[2:len(whole)-2], "-")
		t := tag{text: source[done:at[0]], open: whole[:len(whole)-2-len(body)]}
		body = strings.TrimSuffix(body, "-")
		t.close, t.body, done = whole[len(t.open)+len(body):], []string{body}, at[1]
		e := expression{tokens: tokenPattern.FindAllString(body, -1)}
		inner := &blocks[len(blocks)-1]
		switch word := e.peek(); {
		case word == "+" || strings.HasSuffix(body, "+"):
			return "", errors.New(`"+" at the edge of a tag is not supported`)
		case whole[1] == '{':
			t.body[0] = "shoal_print(" + e.all() + ")"
		case word == "if" || word == "elif":
			t.body[0] = e.next() + " " + e.all()
		case word == "set" && len(e.tokens) > 1:
			if len(e.tokens) == 2 || e.tokens[2] == "=" {
				inner.set = append(inner.set, e.tokens[1])
			}
			if i := slices.Index(e.tokens, "="); i > 0 {
				t.body[0] = "set " + strings.Join(e.take(i)[1:], "") + " " + e.all()
			}
		case word == "for" && slices.Contains(e.tokens, "in"):
			head := e.take(slices.Index(e.tokens, "in") + 1)
			t.body[0] = strings.Join(head, " ") + " " + e.loop()
			blocks = append(blocks, block{tag: len(tags), offset: at[1], own: head})
		case word == "macro":
			blocks = append(blocks, block{tag: len(tags), offset: at[1]})
		case word == "endfor" && len(blocks) > 1:
			inner.guardLoop(&tags[inner.tag], at[0])
			blocks = blocks[:len(blocks)-1]
		case word == "endmacro" && len(blocks) > 1:
			first := &tags[inner.tag]
			first.body = append(first.body, fmt.Sprintf("set shoal_ = shoal_enter(%d)", at[0]-inner.offset))
			t.body, blocks = []string{"set shoal_ = shoal_leave()", body}, blocks[:len(blocks)-1]
		}
		if tags = append(tags, t); e.err != nil {
			return "", e.err
		}
	}
	if len(blocks) > 1 {
		return "", errors.New("a loop or a macro has no end")
	}
	var b strings.Builder
	for _, t := range tags {
		between := " " + t.close[len(t.close)-2:] + t.open[:2] + " "
		b.WriteString(t.text + t.open + " " + strings.Join(t.body, between) + " " + t.close)
	}
	return b.String() + source[done:] + "{{ shoal_done() }}", nil
}

// guardLoop makes each turn of a loop count, and forget what the turn before has set, as Jinja does.
func (b *block) guardLoop(loop *tag, end int) {
	loop.body = append(loop.body, fmt.Sprintf("set shoal_ = shoal_turn(%d)", end-b.offset))
	slices.Sort(b.set)
	for _, name := range slices.Compact(b.set) {
		if outer := fmt.Sprintf("shoal_%d_%s", b.tag, name); !slices.Contains(b.own, name) {
			loop.body = slices.Concat([]string{"set " + outer + " = " + name}, loop.body,
				[]string{"set " + name + " = " + outer})
		}
	}
}

// An expression is the part of a tag that is still to be rewritten.
type expression struct {
	tokens []string
	depth  int
	err    error
}

func (e *expression) peek() string {
	if len(e.tokens) == 0 {
		return ""
	}
	return e.tokens[0]
}

func (e *expression) take(n int) (taken []string) {
	n = min(n, len(e.tokens))
	taken, e.tokens = e.tokens[:n], e.tokens[n:]
	return taken
}

func (e *expression) next() string { return strings.Join(e.take(1), "") }

func (e *expression) at(tokens ...string) bool { return slices.Contains(tokens, e.peek()) }

func (e *expression) fail(why string) { e.err, e.tokens = errors.New(why), nil }

// all rewrites the rest of the tag.
func (e *expression) all() string {
	text := e.sequence()
	if len(e.tokens) > 0 {
		e.fail("its brackets don't match")
	}
	return text
}

// loop rewrites the rest of a loop's tag. Items that its condition skips count as turns too.
func (e *expression) loop() string {
	items := e.sequence("if")
	if e.at("if") {
		e.next()
		return fmt.Sprintf("%s if shoal_turn(%d) or (%s)", items, len(e.tokens), e.all())
	}
	return items + e.all()
}

// sequence rewrites the tokens up to a closing bracket, or one of ends.
func (e *expression) sequence(ends ...string) string {
	out := []string{""}
	for value := false; !e.at("", ")", "]", "}") && !e.at(ends...); {
		if !value && e.at("-") && len(e.tokens) > 1 && e.tokens[1][0] >= '0' && e.tokens[1][0] <= '9' {
			e.tokens = slices.Concat([]string{"(", "0"}, e.tokens[:2], []string{")"}, e.tokens[2:]) // as in -7 % 3
		}
		if value = !e.at(keywords...) && atomPattern.MatchString(e.peek()); !value {
			out = append(out, e.next())
			continue
		}
		switch term, before := e.product(), out[len(out)-1]; {
		case before == "~" || e.at("~"):
			out = append(out, "shoal_print("+term+")")
		case before == "+" || e.at("+"):
			out = append(out, "shoal_term("+term+")")
		default:
			out = append(out, term)
		}
	}
	return strings.Join(out[1:], " ")
}

// product rewrites operands with the operators between them that bind more tightly than a sum.
func (e *expression) product() string {
	left := e.operand()
	for e.at("*", "%", "/", "//", "**") {
		operator, right := e.next(), ""
		if e.at("-") {
			right = e.next()
		}
		if !atomPattern.MatchString(e.peek()) {
			e.fail("an operator lacks its second value")
		}
		switch right += e.operand(); operator {
		case "*":
			left = "shoal_times(" + left + ", " + right + ")"
		case "%":
			left = "shoal_modulo(" + left + ", " + right + ")"
		case "**":
			e.fail(`"**" is not supported`)
		default:
			left = "(" + left + " " + operator + " " + right + ")"
		}
	}
	return left
}

// group rewrites what is inside the next bracket.
func (e *expression) group() string {
	e.next()
	if e.depth++; e.depth > maxBrackets {
		e.fail("it has too many brackets within each other")
	}
	inner := e.sequence()
	if e.depth--; e.next() == "" && e.err == nil {
		e.fail("its brackets don't match")
	}
	if len(inner) > maxTemplate { // arguments that are written twice would grow without end
		e.fail("an expression is too long")
	}
	return inner
}

var closing = map[string]string{"(": ")", "[": "]", "{": "}"}

// operand rewrites a value with its attributes, calls and filters.
func (e *expression) operand() (text string) {
	if text = e.peek(); closing[text] != "" {
		text += e.group() + closing[text]
	} else {
		for text = e.next(); strings.ContainsAny(text, `'"`) && strings.ContainsAny(e.peek(), `'"`); {
			text = "(" + text + " ~ " + e.next() + ")" // in arguments, the library drops the second literal
		}
	}
	for e.at("(", "[", ".", "|") && len(text) <= maxTemplate {
		if open := e.peek(); closing[open] != "" {
			text += open + e.group() + closing[open]
			continue
		}
		sign, name, call, args := e.next(), e.next(), "", ""
		if e.at("(") {
			args = e.group()
			call = "(" + args + ")"
		}
		_, own := methods[name]
		switch grows := slices.Contains([]string{"join", "indent", "batch", "tojson", "format"}, name); {
		case sign == "|" && name == "string":
			text += "|shoal_print"
		case sign == "|" && own:
			text += "|shoal_" + name + call
		case sign == "|" && grows:
			text += "|shoal_grows" + call + "|" + name + call
		case sign == "|":
			text += "|shoal_input|" + name + call
		case own && args != "":
			text = "shoal_" + name + "(" + text + ", " + args + ")"
		case grows && args != "":
			text = "shoal_grows(" + text + ", " + args + ")." + name + call
		default:
			text += "." + name + call
		}
	}
	if len(text) > maxTemplate {
		e.fail("an expression is too long")
	}
	return text
}
