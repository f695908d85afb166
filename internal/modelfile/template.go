package modelfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"shoal/internal/chat"
)

// A Prompt returns the text after which a model writes its answer to messages.
type Prompt func(messages []chat.Message) (string, error)

// The texts of the probes. A template has no reason to change them.
const (
	systemMark = "Probe0System"
	beginThink = "<think>"
	endThink   = "</think>"
)

var marks = []string{"Probe1Question", "Probe2Answer", "Probe3Question", "Probe4Answer", "Probe5Question"}

// The gaps are the texts that a template puts around the messages. Each may contain the system text.
const (
	beforeOnly   = iota // before the question of a chat that has only one
	beforeFirst         // before the first of several
	beforeAnswer        // before an earlier answer
	beforeNext          // before a question that is neither the first nor the last
	beforeLast          // before the last of several
	opening             // after the last question
	gapCount
)

// A variant has the gaps of the chats for which a condition on $system holds.
type variant struct {
	condition string
	gaps      [gapCount]string
}

// A translation is what the probes have shown.
type translation struct {
	variants []variant           // the last one is for chats without a system text
	edits    map[string][]string // by role: the actions that change a message's $text
	fallback string              // the system text for chats that have none
}

// translate returns a template for ollama that gives the same prompts. It finds out how prompt lays out chats by trying
// some, and then compares the two on others. system is the model's usual system text. If embed is set, the template
// supplies it to chats that have none.
func translate(prompt Prompt, system string, embed bool) (source string, notes []string, err error) {
	t := &translation{edits: map[string][]string{}}
	plain, err := findGaps(prompt, "")
	if err != nil {
		return "", nil, err
	}
	t.variants = []variant{{gaps: plain}}
	systems := []string{""}
	if gaps, err := findGaps(prompt, systemMark); err == nil {
		t.variants, systems = slices.Insert(t.variants, 0, variant{"$system", gaps}), append(systems, "Be brief.")
	} else {
		notes = append(notes, "the model's chat template takes no system text, so ollama will ignore one")
	}
	for _, role := range []string{"system", "user", "assistant"} {
		t.edits[role] = findEdits(prompt, role)
	}
	if system != "" {
		systems = append(systems, system)
		if t.compare(prompt, system, ordinary) != nil { // it may hold a switch, such as SmolLM3's /no_think
			gaps, err := findGaps(prompt, system)
			if err != nil {
				return "", nil, err
			}
			t.variants = slices.Insert(t.variants, 0, variant{"eq $given " + strconv.Quote(system), gaps})
		}
	}
	for _, system := range systems {
		if err := t.compare(prompt, system, ordinary); err != nil {
			return "", nil, err
		}
	}
	for _, odd := range oddChats {
		if t.compare(prompt, system, odd.texts) != nil {
			notes = append(notes, "ollama's prompt will differ from that of the model's chat template for "+odd.what)
		}
	}
	if embed {
		t.fallback = system
	}
	return t.source(), notes, nil
}

var (
	ordinary = []string{"Hi", "Hello!", "Two lines,\nand \"é\" {{ or }} <b>?", "{\"a\": 1}\n\nYes.", "3", "4", "Why?"}
	oddChats = []struct {
		what  string
		texts []string
	}{
		{"messages that begin or end with white space", []string{" a\n", "\n b \n", "\n\nc ", " d", "e\t\n"}},
		{"earlier answers with reasoning",
			[]string{"a", beginThink + "\nHm.\n" + endThink + "\n\nb", "c", beginThink + endThink + "d", "e"}},
	}
)

// messages returns a chat in which the user and the assistant take turns.
func messages(system string, texts []string) (list []chat.Message) {
	if system != "" {
		list = append(list, chat.Message{Role: "system", Content: system})
	}
	for i, text := range texts {
		list = append(list, chat.Message{Role: [2]string{"user", "assistant"}[i%2], Content: text})
	}
	return list
}

func findGaps(prompt Prompt, system string) (gaps [gapCount]string, err error) {
	around := func(texts []string) (list []string, err error) {
		rest, err := prompt(messages(system, texts))
		for _, text := range texts {
			gap, after, found := strings.Cut(rest, text)
			if !found {
				return nil, cmp.Or(err, errors.New("it drops, changes or reorders messages"))
			}
			list, rest = append(list, gap), after
		}
		return append(list, rest), nil
	}
	short, shortErr := around(marks[:1])
	long, longErr := around(marks)
	if err := cmp.Or(shortErr, longErr); err != nil {
		return gaps, err
	}
	return [gapCount]string{beforeOnly: short[0], beforeFirst: long[0], beforeAnswer: long[1], beforeNext: long[2],
		beforeLast: long[4], opening: short[1]}, nil
}

// ollama's templates have no functions for strings, so these actions edit $text byte by byte.
const (
	blanks   = `" " "\n" "\t" "\r"`
	trimLeft = `{{ range len $text }}{{ if eq (slice $text 0 1) %s }}{{ $text = slice $text 1 }}` +
		`{{ else }}{{ break }}{{ end }}{{ end }}`
	trimRight = `{{ range len $text }}{{ $n := len (slice $text 1) }}{{ if eq (slice $text $n) ` + blanks + ` }}` +
		`{{ $text = slice $text 0 $n }}{{ else }}{{ break }}{{ end }}{{ end }}`
	dropThought = `{{ $all := $text }}{{ range $k := len $all }}{{ $rest := slice $all $k }}` +
		`{{ if eq (printf "%%.8s" $rest) "` + endThink + `" }}{{ $text = slice $rest 8 }}%s{{ end }}{{ end }}`
)

// findEdits returns the actions that do to the text of a role's messages what prompt does.
func findEdits(prompt Prompt, role string) (actions []string) {
	const mark, pad = "ProbeEdited", "\t \t"
	loses := func(text, part string) bool {
		list := messages("", marks)
		if role == "system" {
			list = messages(systemMark, marks)
		}
		list[slices.IndexFunc(list, func(m chat.Message) bool { return m.Role == role })].Content = text
		got, err := prompt(list)
		return err == nil && strings.Contains(got, mark) && !strings.Contains(got, part)
	}
	if thought := beginThink + "ProbeThought" + endThink + "\n\n\n" + mark; loses(thought, "ProbeThought") {
		then := ""
		if loses(thought, "\n\n\n"+mark) {
			then = fmt.Sprintf(trimLeft, `"\n"`)
		}
		actions = append(actions, fmt.Sprintf(dropThought, then))
	}
	if loses(pad+mark, pad+mark) {
		actions = append(actions, fmt.Sprintf(trimLeft, blanks))
	} else if loses("\n\n\n"+mark, "\n\n\n"+mark) {
		actions = append(actions, fmt.Sprintf(trimLeft, `"\n"`))
	}
	if loses(mark+pad, mark+pad) {
		actions = append(actions, trimRight)
	}
	return actions
}

// source returns the template. All of the model's text is in string constants, where nothing can be taken for an action
// or for the end of the Modelfile's value.
//
// ollama drops the oldest messages of a long chat one by one, so an answer may come first. That is left out, as in
// `shoal chat`. An answer that comes last is continued.
func (t *translation) source() string {
	given := ".System"
	if t.fallback != "" {
		given = "or .System " + strconv.Quote(t.fallback)
	}
	either := func(condition string, yes, no string) string {
		if yes == no {
			return yes
		}
		return "{{ if " + condition + " }}" + yes + "{{ else }}" + no + "{{ end }}"
	}
	gap := func(i int) (text string) {
		for n, v := range slices.Backward(t.variants) {
			if own := constants(v.gaps[i]); n == len(t.variants)-1 {
				text = own
			} else {
				text = either(v.condition, own, text)
			}
		}
		return text
	}
	lines := slices.Concat(
		[]string{"{{ $given := " + given + " }}{{ $text := $given }}"},
		t.edits["system"],
		[]string{
			"{{ $system := $text }}{{ $asked := false }}",
			"{{ range $i, $_ := .Messages }}{{ $text = .Content }}{{ $last := eq (len (slice $.Messages $i)) 1 }}",
			`{{ if eq .Role "user" }}`},
		t.edits["user"],
		[]string{
			either("$asked", either("$last", gap(beforeLast), gap(beforeNext)),
				either("$last", gap(beforeOnly), gap(beforeFirst))),
			"{{ $text }}{{ $asked = true }}{{ if $last }}" + gap(opening) + "{{ end }}",
			`{{ else if and $asked (eq .Role "assistant") }}`,
			"{{ if $last }}" + gap(opening) + "{{ $text }}{{ else }}"},
		t.edits["assistant"],
		[]string{gap(beforeAnswer) + "{{ $text }}{{ end }}", "{{ end }}{{ end }}"})
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	for i, line := range lines {
		lines[i] = "{{-" + line[len("{{"):] // so that the line break prints nothing
	}
	return strings.Join(lines, "\n")
}

// constants returns the actions that print a gap.
func constants(gap string) (actions string) {
	for i, text := range strings.Split(gap, systemMark) {
		if i > 0 {
			actions += "{{ $system }}"
		}
		if text != "" {
			actions += "{{ " + strconv.Quote(text) + " }}"
		}
	}
	return actions
}

// compare checks the translation on each beginning of a chat that ends with a question.
func (t *translation) compare(prompt Prompt, system string, texts []string) error {
	source := t.source()
	for n := 1; n <= len(texts); n += 2 {
		list := messages(system, texts[:n])
		want, wantErr := prompt(list)
		got, gotErr := execute(source, list)
		if err := cmp.Or(wantErr, gotErr); err != nil {
			return err
		}
		if got != want {
			at := 0
			for at < min(len(got), len(want)) && got[at] == want[at] {
				at++
			}
			return fmt.Errorf("for a chat of %d messages it has %.30q, where ollama would have %.30q",
				len(list), want[at:], got[at:])
		}
	}
	return nil
}

// execute runs a template with the values that ollama gives it.
func execute(source string, list []chat.Message) (string, error) {
	t, err := template.New("").Parse(source)
	if err != nil {
		return "", err
	}
	system := ""
	if list[0].Role == "system" {
		system = list[0].Content
	}
	var text strings.Builder
	err = t.Execute(&text, map[string]any{"System": system, "Messages": list})
	return text.String(), err
}
