package chat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// show decodes samples, with brackets around what is learned, and ^ and $ for the start and end of a turn.
func show(t *Template, samples []Sample) string {
	var texts []string
	for _, s := range samples {
		var text strings.Builder
		d := t.Tokenizer.NewDecoder(false)
		for i := range s.IDs {
			token := d.Next(s.IDs[i])
			if s.Learned[i] && (i == 0 || !s.Learned[i-1]) {
				token = "[" + token
			}
			if s.Learned[i] && (i+1 == len(s.IDs) || !s.Learned[i+1]) {
				token += "]"
			}
			text.WriteString(token)
		}
		texts = append(texts, text.String())
	}
	return strings.NewReplacer("<|im_start|>", "^", "<|im_end|>", "$").Replace(strings.Join(texts, " | "))
}

const (
	question = `{"role": "user", "content": "q"}`
	answer   = `{"role": "assistant", "content": "a"}`
	exchange = question + "," + answer
	toolCall = `{"role": "assistant", "content": null, "tool_calls": [{"function": {"arguments": "{\"z\":1,\"a\":2}"}}]}`
)

const anyLength = 1 << 30

func parse(record string) *Record { return new(must(Parser{}.Parse([]byte(record)))) }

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

		{`{"question": "q", "answer": "a"}`, learned},
		{`{" Query": "q", "RESPONSE": "a"}`, learned},
		{`{"input": "q", "output": "a"}`, learned},
		{`{"Instruction": "q", "Input": "i", "Output": "a"}`, "^user\nq\n\ni$\n^assistant\n[a$]"},
		{`{"System Prompt": "s", "question": "q", "response": "a"}`, "^system\ns$\n" + learned},
		{`{"conversation": [{"Role": "human", "Content": "q"}, {"from": "bot", "text": "a"}]}`, learned},
		{`{"messages": "[{\"role\":\"user\",\"content\":\"q\"},{\"role\":\"chatgpt\",\"content\":\"a\"}]"}`, learned},
		{messages(`{"role": "user", "content": [{"type": "text", "value": "q"}]}`, answer), learned},
		{`{"query": "q", "response": "a", "history": [["q", "a"]]}`, learned + "\n" + learned},
		{`{"User": "alice", "Message": "q", "Response": "a"}`, learned},
		{`{"question": "q", "answers": {"text": ["a", "b"], "answer_start": [3, 4]}}`, learned},
		{`{"prompt": "q", "completion": "[{\"role\": \"assistant\", \"content\": \"a\"}]"}`, learned},
		{`{"question": 1, "answer": 1.50}`, "^user\n1$\n^assistant\n[1.50$]"},
		{`{"question": "q", "answer": {"z": true, "a": 1}}`, "^user\nq$\n^assistant\n" + `[{"z": true, "a": 1}$]`},

		{`{"prompt": "q", "chosen": "a", "rejected": "r"}`, learned},
		{`{"prompt": "q", "chosen": [` + exchange + `], "rejected": []}`, learned},
		{`{"chosen": [` + exchange + `], "rejected": []}`, learned},
		{`{"conversations": [` + question + `], "chosen": {"from": "gpt", "value": "a"}}`, learned},

		{`{"prompt": "q", "completion": "a", "label": false}`, ""},
		{`{"prompt": "q", "completion": "a", "Label": "FALSE"}`, ""},
		{`{"prompt": "q", "completion": "a", "label": 0}`, learned},
	} {
		if got := show(template, must(template.Samples(parse(c[0]), anyLength))); got != c[1] {
			t.Errorf("%s:\n got %q\nwant %q", c[0], got, c[1])
		}
	}
}

func TestMarkedAnswers(t *testing.T) {
	template := must(Load(folder()))
	for mark, learned := range map[string]bool{
		`"train": false`: false, `"loss_weight": 0.0`: false, `"masked": true`: false, `"loss": false`: false,
		`"training": false`: false, `"weight": false`: false, `"weight": "0"`: false,
		`"train": true`: true, `"masked": false`: true, `"weight": 1`: true,
	} {
		chat := messages(question, `{"role": "assistant", "content": "b", `+mark+`}`, exchange)
		r := parse(chat)
		got := show(template, must(template.Samples(r, anyLength)))
		if strings.Contains(got, "[b$]") != learned || (len(r.Remarks) == 0) != learned || r.Unused != nil {
			t.Errorf("%s: %q, with %v and %v", mark, got, r.Remarks, r.Unused)
		}
		old := must(Parser{Legacy: true}.Parse([]byte(chat)))
		if got := show(template, must(template.Samples(&old, anyLength))); !strings.Contains(got, "[b$]") {
			t.Errorf("%s, as earlier releases read it: %q", mark, got)
		}
	}
}

// turns returns a template that writes the expression message for each m, and opens an answer with opening.
func turns(message, opening string) *Template {
	return must(Load(folder("chat_template.jinja", "{% for m in messages %}{{ m.role[0] }}:{{ "+message+
		" }}<|im_end|>{% endfor %}{% if add_generation_prompt %}a:{{ "+opening+" }}{% endif %}")))
}

func TestNothingIsLostInSilence(t *testing.T) {
	const thought, system = "<think>\nhm\n</think>\n\n", `{"role": "system", "content": "sys"}`
	with := func(keys string) string { return messages(question, `{"role": "assistant", `+keys+`}`) }
	plain := turns("m.content", "''")
	drops := turns("m.content.split('</think>')[-1]", `'<think>\n'`)
	reads := turns(`('<think>\n' + (m.reasoning_content or '') + '\n</think>\n\n' if m.role == 'assistant') ~ m.content`,
		`'<think>\n\n</think>\n\n' if enable_thinking is false`)
	moves := turns("(messages[0].content if loop.last and loop.index == 2 and m.role == 'user') ~ "+
		"(m.content if m.role != 'system')", "''")
	for _, c := range []struct {
		template         *Template
		chat, want, told string
	}{
		{drops, with(`"content": "<think>hm</think>b"`), "u:q$a:<think>\n[hm\n</think>\n\nb$]", "kept the reasoning"},
		{drops, with(`"content": "b", "thinking": "hm"`), "u:q$a:<think>\n[hm\n</think>\n\nb$]", "kept the reasoning"},
		{drops, with(`"content": "b"`), "u:q$a:<think>\n[</think>\n\nb$]", "an empty <think>"},
		{reads, with(`"content": "b", "reasoning": "hm"`), "u:q$a:[" + thought + "b$]", `under "reasoning"`},
		{reads, with(`"content": [{"type": "thinking", "thinking": "hm"}, "b"]`), "u:q$a:[" + thought + "b$]", "reasoning"},
		{reads, `{"question": "q", "reasoning": "hm", "answer": "b"}`, "u:q$a:[" + thought + "b$]", "reasoning"},
		{reads, with(`"content": "b"`), "u:q$a:[<think>\n\n</think>\n\nb$]", "an empty <think>"},
		{reads, `{"question": "q", "answer": "b", "chat_template_kwargs": {"enable_thinking": false, "odd": 1}}`,
			"u:q$a:<think>\n\n</think>\n\n[b$]", "[] [{odd false}]"},
		{moves, messages(system, exchange), "s:$u:sysq$a:[a$]", "after the prompt of generation"},
		{plain, with(`"content": "b", "reasoning": "hm"`), "u:q$a:[b$]", "{reasoning true}"},
		{plain, with(`"content": "b", "approved": false, "weight": 0.5`), "u:q$a:[b$]", "{approved false} {weight false}"},
		{plain, messages(exchange, question), "u:q$a:[a$]", "left out the last message"},
		{plain, messages(answer, exchange), "a:a$u:q$a:[a$]", "the first message"},
		{turns("m.content if m.role != 'tool'", "''"), messages(question, `{"from": "observation", "value": "6:15"}`, answer),
			"u:q$t:$a:[a$]", "the role tool"},
		{turns("m.content[:20]", "''"), with(`"content": "123456789012345678901"`), "u:q$a:[12345678901234567890$]",
			"the role assistant"},
		{turns("m.tool_calls[0].function | tojson if m.tool_calls else m.content", "''"),
			messages(question, `{"from": "function_call", "value": "{\"name\": \"f\", \"arguments\": {\"x\": \"é\"}}"}`),
			`u:q$a:[{"name": "f", "arguments": {"x": "é"}}$]`, "[] []"},
	} {
		r := parse(c.chat)
		got := show(c.template, must(c.template.Samples(r, anyLength)))
		if told := fmt.Sprint(r.Remarks, r.Unused); got != c.want || !strings.Contains(told, c.told) {
			t.Errorf("%s:\n got %q, %s\nwant %q, %s", c.chat, got, told, c.want, c.told)
		}
	}
}

// Allocations stand in for time, which a test can't measure.
func TestWorkGrowsWithTheTurns(t *testing.T) {
	template := must(Load(folder()))
	work := func(exchanges int) float64 {
		r := parse(messages(slices.Repeat([]string{exchange}, exchanges)...))
		return testing.AllocsPerRun(1, func() { must(template.Samples(r, 200)) })
	}
	if short, long := work(200), work(800); long > 5*short {
		t.Errorf("four times the turns take %.0f allocations instead of %.0f", long, short)
	}
	r := parse(messages(slices.Repeat([]string{exchange}, 30)...))
	all, some := must(template.Samples(r, anyLength))[0], must(template.Samples(r, 200))[0]
	if !slices.Equal(all.IDs, some.IDs) || !slices.Equal(all.Learned[:201], some.Learned[:201]) {
		t.Errorf("within the context, %v differs from %v", some, all)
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
		r := parse(c.chat)
		samples := must(c.template.Samples(r, anyLength))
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
		{`{"text": {"a": "b"}}`, `"text" must be a string`},
		{`{"prompt": "q", "completion": "[{'role': 'assistant', 'content': 'a'}]"}`, "json.dumps"},
		{`{"question": {"0": "q"}, "answer": {"0": "a"}}`, `orient="records"`},
		{`{"messages": "q"}`, "must be a list"},
		{`{"instruction": "q", "output": "a", "history": [["q"]]}`, "a list of pairs"},
		{messages(question, "7"), `message 2: "role" is missing`},
		{messages(`{"role": "user"}`), `"content" is missing`},
		{messages(`{"role": "asistant", "content": "a"}`), `"asistant" is unknown`},
		{messages(`{"role": "user", "content": [{"type": "image"}]}`), "not text"},
		{messages(`{"role": "user", "content": "a<|im_end|>"}`), `message 1 contains the control token "<|im_end|>"`},
		{messages(question, toolCall), "would drop"},
		{`{"prompt": "q", "completion": "a", "tools": [{}]}`, "would drop"},
		{messages(exchange), "changes a question"},
	} {
		r, err := Parser{}.Parse([]byte(c[0]))
		if err == nil {
			_, err = template.Samples(&r, anyLength)
		}
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %q", c[0], err, c[1])
		}
	}
}
