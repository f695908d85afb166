// Package modelfile writes the Modelfile from which `ollama create` makes a model.
//
//	modelfile.go  the file
//	template.go   a template in Go's language that gives the same prompts as one in Jinja
package modelfile

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Model is what a Modelfile says.
type Model struct {
	From    string   // the weights, relative to the Modelfile
	Context int      // in tokens; 0 leaves it to ollama
	Stops   []string // the tokens that end an answer
	System  string   // the system text for chats that have none
	Prompt  Prompt   // nil if the model only continues texts
}

// continuedTokens limits a text, since a model that has no chat template may never end one.
const continuedTokens = 200

// Write returns the file. notes says for which messages ollama's prompt will differ from the model's own. If it would
// differ for ordinary chats, Write fails.
func Write(m Model) (file []byte, notes []string, err error) {
	file = fmt.Appendf(nil, "FROM %s\n", m.From)
	if m.Prompt == nil {
		file = fmt.Appendf(file, "TEMPLATE {{ .Prompt }}\nPARAMETER num_predict %d\n", continuedTokens)
	} else {
		system, plain := quote(m.System)
		source, differs, err := translate(m.Prompt, m.System, !plain)
		if err != nil {
			return nil, nil, fmt.Errorf("ollama's template language can't express the model's chat template: %w", err)
		}
		notes, file = differs, fmt.Appendf(file, "TEMPLATE \"\"\"%s\"\"\"\n", source)
		if m.System != "" && plain {
			file = fmt.Appendf(file, "SYSTEM %s\n", system)
		}
		file = append(file, "# Pick the likeliest token, as `shoal chat` does.\nPARAMETER temperature 0\n"...)
	}
	file = append(file, "PARAMETER repeat_penalty 1\n"...) // ollama's default would bend what the model has learned
	if m.Context > 0 {
		file = fmt.Appendf(file, "PARAMETER num_ctx %d\n", m.Context)
	}
	for _, token := range m.Stops {
		if stop, ok := quote(token); ok && token != "" { // ollama also stops at the ids that come with the weights
			file = fmt.Appendf(file, "PARAMETER stop %s\n", stop)
		}
	}
	return file, notes, nil
}

// quote returns text as a value in a Modelfile, if it can be one. The format has no escapes: three quotes could end the
// value and begin a command, and ollama drops the characters that aren't printable.
func quote(text string) (value string, ok bool) {
	dropped := func(r rune) bool { return !strconv.IsPrint(r) && r != '\n' && r != '\t' }
	ok = utf8.ValidString(text) && !strings.Contains(text, `"""`) && !strings.ContainsFunc(text, dropped)
	if strings.ContainsAny(text, "\"\n") {
		return `"""` + text + `"""`, ok
	}
	return `"` + text + `"`, ok
}
