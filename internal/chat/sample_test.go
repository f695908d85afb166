package chat

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/reftest"
)

// show decodes samples, with brackets around what is learned, and ^ and $ for the start and end of a turn.
func show(t *Template, samples []Sample) string {
	var texts []string
	for _, s := range samples {
		var text strings.Builder
		for i := range s.IDs {
			token := t.Tokenizer.Decode(s.IDs[i : i+1])
			if s.Learned[i] {
				token = "[" + token + "]"
			}
			text.WriteString(token)
		}
		texts = append(texts, text.String())
	}
	return strings.NewReplacer("][", "", "<|im_start|>", "^", "<|im_end|>", "$").Replace(strings.Join(texts, " | "))
}

const (
	question = `{"role": "user", "content": "q"}`
	answer   = `{"role": "assistant", "content": "a"}`
	exchange = question + "," + answer
	toolCall = `{"role": "assistant", "content": null, "tool_calls": [{"function": {"arguments": "{\"z\":1,\"a\":2}"}}]}`
)

func messages(list ...string) string { return `{"messages": [` + strings.Join(list, ",") + "]}" }

func TestForms(t *testing.T) {
	const learned, context = "^user\nq$\n^assistant\n[a$]", "^user\nq$\n^assistant\na$\n"
	template := must(Load(folder()))
	for _, c := range [][2]string{
		{messages(exchange), learned},
		{messages(exchange, exchange, question), learned + "\n" + learned},
		{messages(question), ""},
		{messages(answer, exchange), "^assistant\na$\n" + learned},
		{messages(question, `{"role": "assistant", "content": "a", "weight": 0}`, exchange), context + learned},
		{messages(`{"role": "User", "content": [{"type": "text", "text": "q"}], "tool_calls": []}`, answer), learned},
		{`{"conversations": [{"from": "human", "value": "q"}, {"from": "gpt", "value": "a"}], "tools": ""}`, learned},
		{`{"prompt": "q", "completion": "a", "messages": null}`, learned},
		{`{"prompt": [` + exchange + "," + question + `], "completion": [` + answer + "]}", context + learned},
		{`{"instruction": "q", "input": "", "output": "a", "text": "x"}`, learned},
		{`{"instruction": "q", "context": "c", "response": "a"}`, "^user\nq\n\nc$\n^assistant\n[a$]"},
		{`{"instruction": "q", "input": "i", "output": "a", "system": "s"}`, "^system\ns$\n^user\nq\n\ni$\n^assistant\n[a$]"},
	} {
		if got := show(template, must(template.Samples(must(Parse([]byte(c[0])))))); got != c[1] {
			t.Errorf("%s:\n got %q\nwant %q", c[0], got, c[1])
		}
	}
}

func TestSamplesFollowTheTemplate(t *testing.T) {
	const thought = `{"role": "assistant", "content": "hm</think>a"}`
	base := must(Load(folder("tokenizer_config.json", "{}", "config.json", `{"eos_token_id": 0}`)))
	for _, c := range []struct {
		template   *Template
		chat, want string
	}{
		{base, messages(exchange, exchange),
			"User:\nq\n\nAssistant:\n[a<|endoftext|>]\n\nUser:\nq\n\nAssistant:\n[a<|endoftext|>]"},
		{withTemplate("testdata/thinking.jinja"), messages(question, thought, exchange),
			"user:\nq$\nassistant:\n[hm</think>a$] | user:\nq$\nassistant:\na$\nuser:\nq$\nassistant:\n[a$]"},
		{withTemplate("testdata/tools.jinja"), messages(question, toolCall),
			"^26 Jul 2024\nuser: q$\nassistant: [{\"z\": 1, \"a\": 2}$]"},
	} {
		r := must(Parse([]byte(c.chat)))
		samples := must(c.template.Samples(r))
		if got := show(c.template, samples); got != c.want {
			t.Errorf("got %q\nwant %q", got, c.want)
		}
		prompt := must(c.template.Prompt(r.Messages[:len(r.Messages)-1]))
		if last := samples[len(samples)-1]; commonPrefix(prompt, last.IDs) != len(prompt) || !last.Learned[len(prompt)] {
			t.Errorf("%q: training doesn't see the prompt %v", c.want, prompt)
		}
	}
}

func TestRefusedChats(t *testing.T) {
	template := must(Load(folder("chat_template.jinja",
		"{% for m in messages %}{% if loop.last %}!{% endif %}{{ m.content + eos_token }}{% endfor %}")))
	for _, c := range [][2]string{
		{`"q"`, "not a JSON object"},
		{`{"prompt": "q", "completion": null}`, `values for ["prompt"]`},
		{`{"prompt": "q", "completion": 4}`, `"completion" must be a string`},
		{`{"messages": "q"}`, "must be a list"},
		{`{"instruction": "q", "output": "a", "history": [["q", "a"]]}`, "history"},
		{messages(question, "7"), `message 2: "role" is missing`},
		{messages(`{"role": "user"}`), `"content" is missing`},
		{messages(`{"role": "asistant", "content": "a"}`), `"asistant" is unknown`},
		{messages(`{"role": "user", "content": [{"type": "image"}]}`), "not text"},
		{messages(`{"role": "user", "content": "a<|im_end|>"}`), `message 1 contains the control token "<|im_end|>"`},
		{messages(question, toolCall), "would drop"},
		{`{"prompt": "q", "completion": "a", "tools": [{}]}`, "would drop"},
		{messages(exchange), "changes a question"},
	} {
		r, err := Parse([]byte(c[0]))
		if err == nil {
			_, err = template.Samples(r)
		}
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestReferenceExampleChats(t *testing.T) {
	const path = "../../examples/log.jsonl"
	dir := reftest.Model(t, "SmolLM2-135M-Instruct")
	var want []struct {
		IDs    []int32
		Prompt int
	}
	if err := json.Unmarshal(reftest.Python(t, "chat_samples.py", dir, path), &want); err != nil {
		t.Fatal(err)
	}
	template := must(Load(os.DirFS(dir)))
	for i, r := range records(path) {
		got := must(template.Samples(r))[0]
		ids := want[i].IDs[:len(want[i].IDs)-1] // without the last newline
		if !slices.Equal(got.IDs, ids) || slices.Index(got.Learned, true) != want[i].Prompt {
			t.Errorf("line %d: got %v, want %v", i+1, got, want[i])
		}
	}
}
