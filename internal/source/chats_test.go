package source

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/internal/data"
	"shoal/internal/tokenizer"
)

var tinyParent = os.DirFS("../../testdata/hf/tokenizer")

const oneChat = `{"system": "s", "prompt": "é", "completion": "a"}` + "\n"

// withParent returns a file with the given content, to be read with the tiny tokenizer.
func withParent(t *testing.T, kind, content string) Files {
	path := filepath.Join(put(t, map[string]string{"f": content}), "f")
	return Files{Kind: kind, Paths: []string{path}, Parent: tinyParent, Context: 40, Vocab: 320}
}

// decoded returns the text of the ids in a converted file that have all bits of mask.
func decoded(t *testing.T, file string, mask uint32) string {
	tok, err := tokenizer.Load(tinyParent)
	if err != nil {
		t.Fatal(err)
	}
	var ids []int32
	for b := range slices.Chunk([]byte(file), 4) {
		if id := binary.LittleEndian.Uint32(b); id&mask == mask {
			ids = append(ids, int32(id&^mask))
		}
	}
	return strings.ReplaceAll(tok.Decode(ids), "<|im_end|>", "$")
}

func TestChatsAsPeopleSaveThem(t *testing.T) {
	const plain = oneChat + oneChat
	want, s, err := contents(t, withParent(t, "chat", plain))
	if err != nil {
		t.Fatal(err)
	}
	learned, usage := decoded(t, want[0], data.Learned), *s.Manifest().Chat
	if learned != "a$a$" || usage != (data.Chat{System: "s", EndToken: "<|im_end|>", EndID: 2}) || len(s.Notes) > 0 {
		t.Errorf("learned %q, with %+v and the notes %q", learned, usage, s.Notes)
	}
	for name, content := range map[string]string{
		"Windows":     "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"),
		"UTF-16":      in16(binary.LittleEndian, "\ufeff"+plain),
		"blank lines": "\n" + oneChat + " \n\n" + strings.TrimSpace(oneChat),
		"list":        "[\n" + oneChat + "," + strings.ReplaceAll(oneChat, ",", ",\n") + "]\n",
		"gzip":        gz(t, plain),
	} {
		f := withParent(t, "chat", content)
		if got, _, err := contents(t, f); !slices.Equal(got, want) || !IsChat(f.Paths) {
			t.Errorf("%s is read differently: %v", name, err)
		}
	}
	for _, content := range []string{`{"prompt": "p", "text": "t"}`, `She wrote "prompt": "p".`} {
		if IsChat(withParent(t, "", content).Paths) {
			t.Errorf("%s is taken for a chat", content)
		}
	}
}

func chatOfLength(question, answer int) string {
	return fmt.Sprintf(`{"prompt": %q, "completion": %q}`+"\n", strings.Repeat("7", question), strings.Repeat("8", answer))
}

func TestChatErrors(t *testing.T) {
	for _, c := range [][2]string{
		{"", "it has no chats"},
		{oneChat + "\n" + `{"text": "t"}`, "line 3: it has text, but the lines before have prompt/completion"},
		{oneChat + oneChat[:20], "line 2: the JSON is incomplete"},
		{oneChat + "{'prompt': 1}", "line 2: it is not JSON"},
		{oneChat + "}\n" + oneChat, "line 2: unexpected text"},
		{"[" + oneChat, "cut short"},
		{"[" + oneChat + ",\n7]", "line 3: it is not a JSON object"},
		{"[" + oneChat + "]\n" + oneChat, "line 3: unexpected text"},
		{oneChat + strings.Replace(oneChat, "é", "\xe9", 1), "line 2: it is not valid UTF-8"},
		{oneChat + strings.Replace(oneChat, "é", "<|im_start|>", 1), "line 2: message 2 contains the control token"},
		{"{'prompt': 'q', 'completion': 'a'}", "json.dumps"},
		{"Once upon a time", "text:FILE"},
		{chatOfLength(1, 0) + `{"prompt": "q", "completion": " "}`, "every answer is empty"},
		{`{"messages": []}`, "no chat has an answer"},
		{chatOfLength(50, 1), "no answer begins within model.context"},
	} {
		if _, _, err := contents(t, withParent(t, "chat", c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestLongChats(t *testing.T) {
	f := withParent(t, "chat", oneChat+chatOfLength(1, 60)+chatOfLength(50, 1))
	files, s, err := contents(t, f)
	if err != nil || len(s.Notes) != 2 {
		t.Fatal(s, err)
	}
	if !strings.HasPrefix(s.Notes[0], "cut off the end of 1 of 3 chats, first at line 2") ||
		!strings.HasPrefix(s.Notes[1], "left out 1 of 3 chats, first at line 3") {
		t.Errorf("notes: %q", s.Notes)
	}
	if got := decoded(t, files[0], data.Learned); !strings.HasSuffix(got, "88") || s.Manifest().Chat.System != "" {
		t.Errorf("learned %q, with %+v", got, s.Manifest().Chat)
	}
	var advised int
	if _, err := fmt.Sscanf(s.Notes[0][strings.LastIndex(s.Notes[0], "("):], "(%d", &advised); err != nil {
		t.Fatal(err)
	}
	for short := range 2 {
		f.Context = advised - short
		if _, s, err := contents(t, f); err != nil || len(s.Notes) != short {
			t.Errorf("context %d of the advised %d: %v, %v", f.Context, advised, s, err)
		}
	}

	f = withParent(t, "chat", `{"text": "12345"}`)
	f.Context = 3
	files, s, err = contents(t, f)
	if err != nil || decoded(t, files[0], data.Learned) != "1234"+"45$" || s.Manifest().Chat != nil {
		t.Errorf("a long text: %q, %v", files, err)
	}
}

func TestHeldOutChats(t *testing.T) {
	for _, names := range [][2]string{{"log.jsonl", "log-held.jsonl"}, {"train.jsonl", "valid.jsonl"}} {
		dir := put(t, map[string]string{names[0]: oneChat, names[1]: chatOfLength(1, 1), "README.md": "# Chats"})
		for _, paths := range [][]string{{dir}, {filepath.Join(dir, names[1]), filepath.Join(dir, names[0])}} {
			files, s, err := contents(t, Files{Kind: "chat", Paths: paths, Parent: tinyParent, Context: 40})
			if len(files) != 4 || decoded(t, files[0]+files[2], data.Learned) != "a$8$" || s.Manifest().Chat.System != "s" {
				t.Errorf("%v: %q, %v", paths, files, err)
			}
		}
	}
}

func TestTokenizedTexts(t *testing.T) {
	for _, c := range []struct{ kind, content, want string }{
		{"text", "\ufeffé\r\nb\rc", "é\nb\nc$"},
		{"texts", "a\r\n", "a\n$"},
		{"jsonl", `{"text": "a"}` + "\n" + `{"text": "b"}`, "a$b$"},
	} {
		files, s, err := contents(t, withParent(t, c.kind, c.content))
		if err != nil || decoded(t, files[0], 0) != c.want || !s.Manifest().Tokenized {
			t.Errorf("%+v: %q, %v", c, files, err)
		}
		_, _, err = contents(t, withParent(t, c.kind, "\n"+`{"text": "caf`+"\xe9"+`"}`))
		if err == nil || !strings.Contains(err.Error(), "line 2: it is not valid UTF-8") {
			t.Errorf("%s in Latin-1: %v", c.kind, err)
		}
	}
}

// A pretrained model whose tokenizer wasn't downloaded must not be fed bytes.
func TestParentWithoutTokenizer(t *testing.T) {
	f := withParent(t, "text", "abc")
	f.Parent = fstest.MapFS{}
	if _, _, err := contents(t, f); err == nil || !strings.Contains(err.Error(), "tokenizer.json") {
		t.Errorf("got %v", err)
	}
	f.Parent = fstest.MapFS{"config.json": {Data: []byte(`{"shoal_data": {"kind": "text"}}`)}}
	if files, _, err := contents(t, f); err != nil || files[0] != "abc" {
		t.Errorf("a parent that learned bytes: %q, %v", files, err)
	}
	f.Kind = "chat"
	if _, _, err := contents(t, f); err == nil || !strings.Contains(err.Error(), "this model reads bytes") {
		t.Errorf("chats for a parent that learned bytes: %v", err)
	}
}

func TestNotesOnRecords(t *testing.T) {
	for _, c := range [][3]string{
		{"chat", `{"instruction": "q", "context": "c", "output": "a", "hints": ["h"], "id": 1, "x": ""}`, `under "hints":`},
		{"chat", `{"prompt": "q", "completion": [{"role": "assistant", "content": "a", "why": "w"}]}`, `under "why":`},
		{"chat", `{"text": "t", "system": "s"}`, `under "system":`},
		{"chat", oneChat + chatOfLength(1, 0), "an empty answer in 1 of 2 chats, first at line 2"},
		{"jsonl", `{"text": "t", "output": "o", "meta": {"id": 1}}`, `under "output":`},
		{"text", `{'text': 't'}`, "json.dumps"},
		{"text", `{text: "t"}`, "as plain text"},
		{"chat", `{"question": "q", "answer": "a", "ok": true}`, `the values under "ok" are not used`},
		{"chat", `{"instruction": "q", "Input": "i", "output": "a"}`, "corrected the samples of 1 of 1"},
		{"text", `{"ask": "q", "tell": "a"}`, `"prompt" and "completion"`},
	} {
		path := filepath.Join(put(t, map[string]string{"f.jsonl": c[1]}), "f.jsonl")
		_, s, err := contents(t, Files{Kind: c[0], Paths: []string{path}, Parent: tinyParent, Context: 40})
		if err != nil || len(s.Notes) != 1 || !strings.Contains(s.Notes[0], c[2]) {
			t.Errorf("%q: got %v, %v", c, s, err)
		}
	}
}
