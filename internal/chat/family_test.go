package chat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/reftest"
)

const families = "../../testdata/tokenizers/"

func TestFamilies(t *testing.T) {
	const granite = "<|start_of_role|>user<|end_of_role|>q<|end_of_text|>\n" +
		"<|start_of_role|>assistant<|end_of_role|>[a<|end_of_text|>]"
	for name, want := range map[string]string{
		"mistral-v1": "<s> [INST] s\n\nq [/INST][ a</s>] [INST] q [/INST][ a</s>]",
		"mistral-v3": "<s>[INST] s\n\nq[/INST][ a</s>] | <s>[INST] q[/INST] a</s>[INST] s\n\nq[/INST][ a</s>]",
		"tekken":     "<s>[INST]s\n\nq[/INST][a</s>] | <s>[INST]q[/INST]a</s>[INST]s\n\nq[/INST][a</s>]",
		"gemma3": "<bos><start_of_turn>user\ns\n\nq<end_of_turn>\n<start_of_turn>model\n[a<end_of_turn>]\n" +
			"<start_of_turn>user\nq<end_of_turn>\n<start_of_turn>model\n[a<end_of_turn>]",
		"phi3":    "<|system|> s<|end|>" + strings.Repeat("<|user|> q<|end|><|assistant|>[ a<|end|>]", 2),
		"phi4":    "<|system|>s<|end|>" + strings.Repeat("<|user|>q<|end|><|assistant|>[a<|end|>]", 2),
		"smollm3": "^system\n26 July 2024\ns\n" + strings.Repeat("\n^user\nq$\n^assistant\n[a$]", 2),
		"granite": "<|start_of_role|>system<|end_of_role|>s<|end_of_text|>\n" + granite + "\n" + granite,
	} {
		template := must(Load(os.DirFS(families + name)))
		r := parse(messages(`{"role": "system", "content": "s"}`, exchange, exchange))
		if got := show(template, must(template.Samples(r, anyLength))); got != want {
			t.Errorf("%s:\n got %q\nwant %q", name, got, want)
		}
		for i, r := range records("testdata/turns.jsonl") {
			must(template.Samples(&r, anyLength))
			if slices.ContainsFunc(r.Remarks, func(r Remark) bool { return r.What == "lost text of" }) {
				t.Errorf("%s, chat %d: %v", name, i+1, r.Remarks)
			}
		}
	}
}

// A learnedAnswer is a run of learned tokens, and all tokens of its sample before it.
type learnedAnswer struct{ prompt, answer []int32 }

func learnedAnswers(samples []Sample) (list []learnedAnswer) {
	for _, s := range samples {
		for i, learned := range s.Learned {
			if !learned {
				continue
			}
			if i == 0 || !s.Learned[i-1] {
				list = append(list, learnedAnswer{prompt: s.IDs[:i]})
			}
			last := &list[len(list)-1]
			last.answer = s.IDs[len(last.prompt) : i+1]
		}
	}
	return list
}

// compareAnswers checks that each answer follows the prompt that transformers generates from, and has the tokens with
// which transformers ends the chat.
func compareAnswers(t *testing.T, chats string, folders ...string) {
	var byFolder map[string][][]struct{ Prompt, Whole []int32 }
	output := reftest.Python(t, "chat_samples.py", append([]string{chats}, folders...)...)
	if err := json.Unmarshal(output, &byFolder); err != nil || len(byFolder) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for folder, answers := range byFolder {
		template := must(Load(os.DirFS(folder)))
		text := template.Tokenizer.Decode
		for i, r := range records(chats) {
			samples, err := template.Samples(&r, anyLength)
			got := learnedAnswers(samples)
			if len(got) != len(answers[i]) {
				t.Errorf("%s, chat %d: %d answers, want %d: %v", folder, i+1, len(got), len(answers[i]), err)
				continue
			}
			for j, want := range answers[i] {
				whole := want.Whole
				for len(whole) > 0 && whole[len(whole)-1] != template.End { // a newline or a second end token
					whole = whole[:len(whole)-1]
				}
				// The prompt's last token may merge with the answer's first. That token is then learned.
				prompt, answer := want.Prompt, whole[max(0, len(whole)-len(got[j].answer)):]
				if strings.HasPrefix(text(whole), text(prompt)) {
					n := commonPrefix(prompt, whole)
					prompt, answer = whole[:n], whole[n:]
				}
				if !slices.Equal(got[j].prompt, prompt) || !slices.Equal(got[j].answer, answer) {
					t.Errorf("%s, chat %d, answer %d:\n got %q, %q\nwant %q, %q", folder, i+1, j+1,
						text(got[j].prompt), text(got[j].answer), text(prompt), text(answer))
				}
			}
		}
	}
}

func TestReferenceExampleChats(t *testing.T) {
	compareAnswers(t, "../../examples/log.jsonl", reftest.Model(t, "SmolLM2-135M-Instruct"))
}

func TestReferenceFamilies(t *testing.T) {
	compareAnswers(t, "testdata/turns.jsonl", must(filepath.Glob(families+"*"))...)
}
