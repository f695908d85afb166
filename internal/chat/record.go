package chat

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

// A Record is one line of a data set: a chat, or a plain text.
type Record struct {
	Form     string    // the keys that identify its form, such as "prompt/completion"
	Messages []Message // unless Form is FormText
	Text     string    // if Form is FormText
	Remarks  []Remark
	Unused   []Key

	tools   []jinja.Value
	options jinja.Value // variables for the template
}

// FormText is the form of a record that holds a plain text.
const FormText = "text"

// ErrNoForm means that a record's keys don't say what to learn.
var ErrNoForm = errors.New("needs messages, conversations, text, or a pair such as question and answer")

var (
	// usualForms are tried first, in this order.
	usualForms = [][]string{{"messages"}, {"conversations"}, {"prompt", "completion"}, {"instruction", "output"},
		{"instruction", "response"}, {FormText}}
	// Any question goes with any answer. The first of each list wins.
	questionKeys = strings.Fields("instruction question prompt query problem input request message " +
		"instructions questions prompts inputs")
	answerKeys = strings.Fields("chosen completion output response answer solution reply target " +
		"completions outputs responses answers targets")
	// rareForms come last. Their keys often mean something else.
	rareForms = [][]string{{"q", "a"}, {"user", "assistant"}, {"human", "assistant"}, {"user", "bot"}, {"human", "bot"},
		{"conversation"}, {"dialog"}, {"dialogue"}, {"chat"}, {"contents"}, {"chosen"}}
)

// A Parser reads records. Its zero value knows the usual keys.
type Parser struct {
	Columns []string // the keys of the question and the answer, if the user has named them
	Legacy  bool     // read as releases did before data.Identity had a Reading
}

// FormOf returns the keys, in lower case, that a record with these keys is read by, or nil.
func (p Parser) FormOf(keys []string) []string {
	have := map[string]bool{}
	for _, key := range keys {
		have[p.fold(key)] = true
	}
	first := func(keys []string) string { // "" is no key
		if i := slices.IndexFunc(keys, func(key string) bool { return have[key] }); i >= 0 {
			return keys[i]
		}
		return ""
	}
	forms := slices.Concat(usualForms, [][]string{{first(questionKeys), first(answerKeys)}}, rareForms)
	if delete(have, ""); p.Columns != nil {
		forms = [][]string{{p.fold(p.Columns[0]), p.fold(p.Columns[1])}}
	}
	for _, form := range forms {
		if have[form[0]] && have[form[len(form)-1]] {
			return form
		}
	}
	return nil
}

// fold makes spellings of a key equal, such as "System Prompt" and "system_prompt".
func (p Parser) fold(key string) string {
	if p.Legacy {
		return key
	}
	return strings.Join(strings.Fields(strings.ToLower(key)), "_")
}

// Parse reads a record from a JSON object. If it recognizes the form, it sets Form even when it returns an error.
func (p Parser) Parse(object []byte) (Record, error) {
	v, err := fromJSON(object)
	if err != nil {
		return Record{}, err
	}
	if isChat(v) {
		v = jinja.FromGoValue(map[string]any{"messages": v.AsList().Items})
	}
	if !v.IsDict() {
		return Record{}, errors.New(`it is not a JSON object, as in {"messages": [...]}`)
	}
	r := reader{Parser: p, object: v, left: map[string]string{}}
	keys := slices.DeleteFunc(slices.Clone(v.AsDict().Keys), func(key string) bool { return !has(v, key) })
	for _, key := range keys {
		if folded := p.fold(key); r.left[folded] == "" || folded == key {
			r.left[folded] = key
		}
	}
	form := p.FormOf(keys)
	if keys = keys[:min(len(keys), 10)]; form == nil && p.Columns != nil {
		return Record{}, noForm{fmt.Errorf("it has values for %.40q, but needs %.40q", keys, p.Columns)}
	} else if form == nil {
		return Record{}, fmt.Errorf("it has values for %.40q, but %w", keys, ErrNoForm)
	}
	r.Form = strings.Join(form, "/")
	if r.Form == FormText {
		r.Text, err = getText(v, r.take(FormText))
	} else {
		err = r.readChat(form)
	}
	r.Unused = unusedKeys(v, r.taken...)
	return r.Record, err
}

type noForm struct{ error }

func (noForm) Is(target error) bool { return target == ErrNoForm }

// A reader reads one record, and keeps track of the keys that it uses.
type reader struct {
	Parser
	Record
	object jinja.Value
	left   map[string]string // the keys that have a value and were not taken yet, by their folded names
	taken  []string
}

// take returns the first of the keys that the record has, as the record spells it, or "".
func (r *reader) take(names ...string) string {
	for _, name := range names {
		if key := r.left[name]; key != "" {
			delete(r.left, name)
			r.taken = append(r.taken, key)
			return key
		}
	}
	return ""
}

func (r *reader) readChat(form []string) (err error) {
	if len(form) == 1 {
		r.Messages, err = r.messages(r.object, r.take(form[0]))
	} else {
		err = r.readPair(form[0], form[1])
	}
	if err == nil && !r.Legacy {
		err = r.readExtras(slices.Contains(form, "chosen"))
	}
	if err != nil {
		return err
	}
	key := r.left["system"]
	if key == "" && !r.Legacy {
		key = cmp.Or(r.left["system_prompt"], r.left["system_message"])
	}
	if key != "" && get(r.object, key).IsTruthy() {
		system, err := getText(r.object, key)
		if r.System() == "" {
			if err != nil {
				return err
			}
			r.Messages = slices.Insert(r.Messages, 0, Message{Role: "system", Content: system})
		}
		if r.System() == system {
			r.take(r.fold(key))
		}
	}
	if key := r.take("tools"); key != "" {
		r.tools, err = getList(r.object, key)
	}
	return err
}

// readPair reads a question and its answer. Each is a text or a list of messages.
func (r *reader) readPair(questionKey, answerKey string) error {
	if has(get(r.object, r.left[questionKey]), "0") && has(get(r.object, r.left[answerKey]), "0") {
		return errors.New(`it is a whole table: write it with to_json(FILE, orient="records", lines=True)`)
	}
	question, questionErr := r.side(r.take(questionKey), "user")
	answer, answerErr := r.side(r.take(answerKey), "assistant")
	if err := cmp.Or(questionErr, answerErr); err != nil {
		return err
	}
	for i := range question {
		question[i].ignored = true
	}
	if r.Form == "prompt/completion" && r.Columns == nil {
		r.Messages = append(question, answer...)
		return nil
	}
	if len(question) == 1 && r.Columns == nil {
		if err := r.addInputs(&question[0].Content); err != nil {
			return err
		}
	}
	if len(question) > 0 && slices.ContainsFunc(answer, func(m Message) bool {
		return m.Role == "user" && m.Content == question[len(question)-1].Content
	}) { // the answer is the whole chat
		question = nil
	}
	history, err := r.history()
	r.Messages = slices.Concat(history, question, answer)
	return err
}

// side reads the question or the answer of a pair.
func (r *reader) side(key, role string) ([]Message, error) {
	v := get(r.object, key)
	switch choices := texts(get(v, "text")); {
	case isChat(v), isMessage(v), r.Legacy && v.IsList(), !r.Legacy && isChat(unquote(v)):
		return r.messages(r.object, key)
	case !r.Legacy && v.IsString() && pythonChat.MatchString(v.AsString()):
		return nil, fmt.Errorf("%.40q has messages in Python's notation: write them with json.dumps", key)
	case has(v, "answer_start") && len(choices) > 0: // as SQuAD has it
		r.remark("learned the first answer of", fmt.Sprintf("%.40q lists answers and their places", key))
		return []Message{{Role: role, Content: choices[0]}}, nil
	}
	text, err := r.text(r.object, key, role)
	return []Message{{Role: role, Content: text}}, err
}

var pythonChat = regexp.MustCompile(`^\[\{'(role|from|content)': ['"]`)

// addInputs adds the texts that Alpaca and Dolly keep apart from the instruction.
func (r *reader) addInputs(question *string) error {
	keys := []string{r.take("input")}
	if key := r.left["context"]; key != "" && get(r.object, key).IsString() {
		keys = append(keys, r.take("context"))
	}
	for _, key := range keys {
		if key == "" {
			continue
		}
		input, err := r.text(r.object, key, "user")
		if err != nil {
			return err
		}
		if *question != "" && input != "" {
			*question += "\n\n"
		}
		*question += input
	}
	return nil
}

// history reads the earlier turns of a pair.
func (r *reader) history() (messages []Message, err error) {
	key := r.take("history")
	if key == "" {
		return nil, nil
	}
	turns, err := getList(r.object, key)
	if isChat(jinja.NewList(turns)) {
		return r.messages(r.object, key)
	}
	for _, turn := range turns {
		if !turn.IsList() || turn.AsList().Len() != 2 ||
			!turn.AsList().Get(0).IsString() || !turn.AsList().Get(1).IsString() {
			return nil, fmt.Errorf(`%q must be a list of pairs, as in [["Hi", "Hello"]]`, key)
		}
		messages = append(messages, Message{Role: "user", Content: turn.AsList().Get(0).AsString()},
			Message{Role: "assistant", Content: turn.AsList().Get(1).AsString()})
	}
	return messages, err
}

// readExtras reads the keys that say more about a chat's answer. chosen says that it is the better one of a pair.
func (r *reader) readExtras(chosen bool) error {
	if n := len(r.Messages); n > 0 && r.Messages[n-1].Role != "assistant" && r.left["chosen"] != "" {
		answer, err := r.side(r.take("chosen"), "assistant")
		if err != nil {
			return err
		}
		r.Messages, chosen = append(r.Messages, answer...), true
	}
	if chosen && r.take("rejected") != "" {
		r.remark("learned the chosen answer of", "Shoal doesn't train on preferences, so the rejected one is left out")
	}
	if n := len(r.Messages); n > 0 && r.Messages[n-1].Role == "assistant" && r.Messages[n-1].thought == "" {
		for _, name := range thoughtKeys {
			if key := r.left[name]; key != "" && get(r.object, key).IsString() {
				r.Messages[n-1].setThought(r.take(name), get(r.object, key).AsString())
				break
			}
		}
	}
	for _, key := range r.object.AsDict().Keys {
		if learn, ok := readMark(r.fold(key), get(r.object, key)); ok && r.take(r.fold(key)) != "" && !learn {
			for i := range r.Messages {
				r.Messages[i].ignored, r.Messages[i].mark = true, key
			}
		}
	}
	if printed(get(r.object, r.left["label"])) == "0" {
		r.remark("learned the answer of", `its "label" is 0; if that means a bad answer, write false instead`)
	}
	if key := r.left["chat_template_kwargs"]; key != "" && unquote(get(r.object, key)).IsDict() {
		r.options = unquote(get(r.object, r.take("chat_template_kwargs")))
	}
	return nil
}

// System returns the system text that the chat begins with, or "".
func (r *Record) System() string {
	if len(r.Messages) == 0 || r.Messages[0].Role != "system" {
		return ""
	}
	return r.Messages[0].Content
}
