package source

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/internal/data"
)

// learn reads a folder of chats. It returns the learned text, with | before what is held out, and the notes or the
// error.
func learn(t *testing.T, f Files, files map[string]string) (learned, told string) {
	t.Helper()
	f.Kind, f.Paths, f.Context = "chat", []string{put(t, files)}, 60
	if f.Parent == nil {
		f.Parent = tinyParent
	}
	parts, s, err := contents(t, f)
	if err != nil {
		return "", strings.ReplaceAll(err.Error(), f.Paths[0]+string(filepath.Separator), "")
	}
	if learned = decoded(t, parts[0], data.Learned); len(parts) > 2 {
		learned += "|" + decoded(t, parts[2], data.Learned)
	}
	return learned, strings.ReplaceAll(strings.Join(s.Notes, "\n"), f.Paths[0]+string(filepath.Separator), "")
}

// answers returns a line for each answer.
func answers(list ...string) (lines string) {
	for _, a := range list {
		lines += fmt.Sprintf(`{"prompt": "q", "completion": %q}`+"\n", a)
	}
	return lines
}

func TestWhatIsLearned(t *testing.T) {
	type files = map[string]string
	const broken = `{"prompt": "q", "compl` + "\n"
	const null = `{"prompt": "q", "completion": null}` + "\n"
	faulty := answers("1") + broken + answers("2", "3") + null + broken + answers("4")
	for _, c := range []struct {
		f             Files
		files         files
		learned, told string
	}{
		{Files{}, files{"a.csv": "Question,Answer\nq,1\nq,2\n", "info.json": `{"rows": 2}`}, "1$2$", ": info.json"},
		{Files{}, files{"a.txt": in16(binary.LittleEndian, "\ufeffprompt\tcompletion\r\nq\t1\r\n")}, "1$", ""},
		{Files{}, files{"a.csv.gz": gz(t, ",query,response\n0,q,1\n")}, "1$", `the values under "column 1" are not used`},
		{Files{}, files{"a.csv": "q,a,train\nq,1,TRUE\nq,2,FALSE\n"}, "1$", `1 of 2 chats, first at row 3 of a.csv: "train"`},
		{Files{}, files{"a.csv": "q,a\nq,1\n\nq,\n"}, "1$", "row 4 of a.csv: the question or the answer is empty"},
		{Files{}, files{"a.csv": "Frage,Antwort\nq,1\n"}, "", `set data.columns to "Frage,Antwort"`},
		{Files{}, files{"a.jsonl": `{"Frage": "q", "Antwort": "1"}`}, "", `its keys are ["Antwort" "Frage"]`},
		{Files{Columns: []string{"frage", "antwort"}}, files{"a.csv": "Antwort,Frage\n1,q\n"}, "1$", ""},
		{Files{Columns: []string{"q", "b"}}, files{"a.csv": "q,a\nq,1\n"}, "", `["q" "b"] are not both among them`},
		{Files{}, files{"a.jsonl": answers("1"), "a.csv": "q,a\nq,1\n"}, "1$", ": a.csv"},

		{Files{}, files{"a.jsonl": "```json\n" + strings.ReplaceAll(answers("1", "2"), "\n", ",\r") + "```\n"}, "1$2$", ""},
		{Files{}, files{"a.json": "[" + answers("NaN") + `,{"instruction": "q", "input": NaN, "output": 2}]`}, "NaN$2$", ""},
		{Files{}, files{"a.jsonl": strings.Repeat(`[{"role": "user", "parts": ["q"]}, {"role": "model", "parts": ["1"]}]`+
			"\n", 2)}, "1$1$", ""},
		{Files{}, files{"a.csv": "question,A,B,correct\nq,1,2,B\n"}, "", "data.columns"},
		{Files{}, files{"a.csv": "q,a,label\nq,1,0\n"}, "1$", `its "label" is 0`},
		{Files{}, files{"a.jsonl": faulty}, "", "a.jsonl: lines 2, 6: it is not JSON"},
		{Files{}, files{"a.jsonl": faulty}, "", "; line 5: it has values for"},
		{Files{}, files{"a.jsonl": faulty}, "", "mend 3 of 7 records, or leave them out with data.skip_bad"},
		{Files{SkipBad: true}, files{"a.jsonl": faulty}, "1$2$3$4$", "left out 3 of 7 records"},
		{Files{SkipBad: true}, files{"a.jsonl": answers("1") + broken + broken}, "", "too many to leave out"},
		{Files{}, files{"a.jsonl": answers("1", strings.Repeat("2", maxChat))}, "", "line 2: it has more than 4 MiB"},

		{Files{}, files{"d/train.jsonl": answers("1"), "d/test.jsonl": answers("2")}, "1$|2$", "says: d/test.jsonl"},
		{Files{}, files{"train.json": answers("1"), "val.jsonl": answers("2"), "test.jsonl": answers("3")}, "1$|2$",
			": test.jsonl"},
		{Files{}, files{"train-0-4f2a.jsonl": answers("1"), "test-0-9bc1.jsonl": answers("2")}, "1$|2$", "held out"},
		{Files{}, files{"faqTrain.jsonl": answers("1"), "faqTest.jsonl": answers("2")}, "1$|2$", "held out"},
		{Files{}, files{"traindata.jsonl": answers("1"), "evaluation.jsonl": answers("2")}, "1$|2$", "held out"},
		{Files{}, files{"faq.jsonl": answers("1"), "held_out.jsonl": answers("2")}, "1$|2$", "held out"},
		{Files{}, files{"faq.csv": "q,a\nq,1\n", "validation.csv": "q,a\nq,2\n"}, "1$|2$", "held out"},
		{Files{}, files{"a.jsonl": answers("1"), "driving-test.jsonl": answers("2")}, "1$2$", "trained on, although"},
		{Files{EvalOnly: true}, files{"val.jsonl": answers("1")}, "1$", ""},
		{Files{}, files{"train.jsonl": answers("1", "2"), "val.jsonl": answers("2", "3")}, "1$2$|2$3$",
			"1 of the 2 held-out chats are training chats too"},
	} {
		learned, told := learn(t, c.f, c.files)
		if learned != c.learned || !strings.Contains(told, c.told) || (c.told == "") != (told == "") {
			t.Errorf("%.100q:\n got %q, %q\nwant %q, %q", c.files, learned, told, c.learned, c.told)
		}
	}
}

// Whichever lines are damaged, the others are read, and the numbers of the bad ones are right.
func TestDamagedLines(t *testing.T) {
	rng := rand.New(rand.NewPCG(42, 4))
	for range 100 {
		var content, want string
		var bad []string
		for i := range 9 {
			line := fmt.Sprintf(`{"messages": [{"role": "user", "content": "q"}, {"role": "bot", "content": "%d"}]}`, i)
			if len(bad) < 4 && rng.IntN(3) == 0 {
				line, bad = line[:1+rng.IntN(len(line)-1)], append(bad, fmt.Sprint(i+1))
			} else {
				want += fmt.Sprint(i, "$")
			}
			content += line + []string{"\n", "\r\n"}[rng.IntN(2)]
		}
		learned, told := learn(t, Files{SkipBad: true}, map[string]string{"a.jsonl": content})
		numbers := strings.FieldsFunc(told, func(r rune) bool { return r < '0' || r > '9' })
		if learned != want || slices.ContainsFunc(bad, func(n string) bool { return !slices.Contains(numbers[2:], n) }) {
			t.Fatalf("%s: learned %q, and told %q", content, learned, told)
		}
	}
}

// withEOS returns the tiny tokenizer with another end token.
func withEOS(t *testing.T, eos string) fs.FS {
	folder := fstest.MapFS{}
	for _, name := range []string{"tokenizer.json", "tokenizer_config.json"} {
		content, err := fs.ReadFile(tinyParent, name)
		if err != nil {
			t.Fatal(err)
		}
		folder[name] = &fstest.MapFile{
			Data: []byte(strings.Replace(string(content), `"eos_token": "<|im_end|>"`, `"eos_token": "`+eos+`"`, 1))}
	}
	return folder
}

func TestUntrainedEndToken(t *testing.T) {
	base := withEOS(t, "<|endoftext|>")
	like := func(cosine float64) func(int32) float64 {
		return func(id int32) float64 { return map[int32]float64{2: cosine}[id] }
	}
	for _, c := range []struct {
		f             Files
		learned, told string
	}{
		{Files{Parent: base, Likeness: like(0.995), FixedHead: true}, "1<|endoftext|>", "with <|im_end|>, which"},
		{Files{Parent: base, Likeness: like(0.995)}, "1$", "may not learn to stop"},
		{Files{Parent: base, Likeness: like(0.5), FixedHead: true}, "1$", ""},
		{Files{Likeness: like(0.995), FixedHead: true}, "1$", ""},
		{Files{Parent: base, Began: &data.Identity{Chat: &data.Chat{Template: "plain"}}}, "1<|endoftext|>", ""},
	} {
		learned, told := learn(t, c.f, map[string]string{"a.jsonl": answers("1")})
		if learned != c.learned || !strings.Contains(told, c.told) || (c.told == "") != (told == "") {
			t.Errorf("got %q, %q; want %q, %q", learned, told, c.learned, c.told)
		}
	}
}

func TestFormattedTexts(t *testing.T) {
	for _, kind := range []string{"jsonl", "chat"} {
		files, s, err := contents(t, withParent(t, kind, `{"text": "a<|im_end|>"}{"text": "b<|im_end|>\n"}{"text": "c"}`))
		if err != nil || len(s.Notes) != 1 {
			t.Fatal(kind, s, err)
		}
		if got := decoded(t, files[0], map[string]uint32{"chat": data.Learned}[kind]); got != "a$b$\nc$" {
			t.Errorf("%s: %q", kind, got)
		}
	}
}

// A data set that an earlier release began with is read in that release's way, but no other is.
func TestEarlierReading(t *testing.T) {
	webp := unbase64(t, whiteWebP)
	for _, c := range []struct {
		kind  string
		files map[string]string
	}{
		{"chat", map[string]string{"a.jsonl": answers("1") + `{"prompt": "q", "completion": "2", "label": false}`}},
		{"chat", map[string]string{"d/train.jsonl": answers("1"), "d/test.jsonl": answers("2")}},
		{"jsonl", map[string]string{"a.jsonl": `{"text": "a<|im_end|>"}`}},
		{"images", map[string]string{"a/1.webp": webp, "b/1.webp": webp}},
	} {
		f := Files{Kind: c.kind, Paths: []string{put(t, c.files)}, Parent: tinyParent, Context: 40, Image: 2, Channels: 1,
			Classes: 2}
		old := f
		old.legacy = true
		if err := old.loadTokenizer(); err != nil {
			t.Fatal(err)
		}
		then, err := old.open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		then.Close()
		_, now, err := contents(t, f)
		f.Began = &then.Manifest().Identity
		_, resumed, resumeErr := contents(t, f)
		f.Began = &data.Identity{Kind: c.kind}
		_, other, otherErr := contents(t, f)
		if err := cmp.Or(err, resumeErr, otherErr); err != nil {
			t.Fatal(err)
		}
		id := func(s *Set) string { return fmt.Sprint(s.Manifest().Identity, s.Manifest().Reading) }
		if id(resumed) != id(then) || id(other) != id(now) || now.Manifest().Compare(then.Manifest().Identity) == "" ||
			len(now.Notes) == 0 {
			t.Errorf("%.50q: then %s, resumed %s, now %s with %q, other %s", c.files, id(then), id(resumed), id(now), now.Notes,
				id(other))
		}
	}
}

func TestFloatsAreNotTokens(t *testing.T) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		var singles []float32
		var doubles []float64
		for i := range 600 {
			singles, doubles = append(singles, float32(id(i))), append(doubles, float64(id(i)))
		}
		for want, values := range map[string]any{"float32": singles, "float64": doubles} {
			content, _ := binary.Append(nil, order, values)
			f := Files{Kind: "tokens", Paths: []string{put(t, map[string]string{"a": string(content)})},
				Width: 16, Vocab: 1 << 16}
			if _, _, err := contents(t, f); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s, %v: %v", want, order, err)
			}
		}
	}
}
