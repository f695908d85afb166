package tokenizer

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"

	"shoal/internal/testing/reftest"
)

const tiny = "../../testdata/hf/tokenizer"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func decode[T any](text []byte) (v T) {
	err := json.Unmarshal(text, &v)
	return must(v, err)
}

func gunzip(path string) []byte {
	return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(path)))))))
}

func parse(text []byte) (*Tokenizer, error) {
	return Load(fstest.MapFS{"tokenizer.json": {Data: text}})
}

// kinds is the output of scripts/reference/tokenizer_cases.py.
type kinds struct {
	Texts []string
	Kinds map[string]struct {
		Tokenizer json.RawMessage
		IDs       [][]int32
		Changed   map[int]*string // the decoded texts that differ from the original
	}
}

func (k kinds) compare(t *testing.T) {
	if len(k.Kinds) == 0 || len(k.Texts) == 0 {
		t.Fatal("no cases")
	}
	for name, kind := range k.Kinds {
		tok := must(parse(kind.Tokenizer))
		for i, text := range k.Texts {
			if name == "prefix-space" && strings.ContainsFunc(text, isNewDigit) {
				continue
			}
			ids := tok.Encode(text)
			if got := slices.Concat(tok.Prefix(), ids, tok.Suffix()); !slices.Equal(got, kind.IDs[i]) {
				t.Errorf("%s: %+q is %v, want %v", name, text, got, kind.IDs[i])
			} else if got, want := tok.Decode(ids), *cmp.Or(kind.Changed[i], &text); got != want {
				t.Errorf("%s: %+q comes back as %+q, want %+q", name, text, got, want)
			}
		}
	}
	t.Logf("%d kinds, %d texts", len(k.Kinds), len(k.Texts))
}

// isNewDigit reports whether r is one of two digits of Unicode 16 in the cases, and unknown to this version of Go.
// docs/reference/data.md states this limit.
func isNewDigit(r rune) bool { return (r == 0x10d43 || r == 0x16d79) && !unicode.IsNumber(r) }

func TestKinds(t *testing.T) { decode[kinds](gunzip("testdata/kinds.json.gz")).compare(t) }

func TestReferenceKinds(t *testing.T) {
	decode[kinds](reftest.Python(t, "tokenizer_cases.py", "1")).compare(t)
}

func TestReferenceFamilies(t *testing.T) {
	decode[kinds](reftest.Python(t, "tokenizer_cases.py", append([]string{"1"},
		must(filepath.Glob("../../testdata/tokenizers/*"))...)...)).compare(t)
}

// The cases hold the ids that the tokenizers library gives.
func TestReferenceRealTokenizers(t *testing.T) {
	gpt2 := must(Load(os.DirFS(reftest.Model(t, "gpt2"))))
	smol := must(Load(os.DirFS(reftest.Model(t, "SmolLM2-135M-Instruct"))))
	cases := decode[[]struct {
		S          string
		GPT2, Smol []int32
	}](gunzip("../../testdata/token-cases.json.gz"))
	for _, c := range cases {
		if a, b := gpt2.Encode(c.S), smol.Encode(c.S); !slices.Equal(a, c.GPT2) || !slices.Equal(b, c.Smol) {
			t.Errorf("%+q is %v and %v, want %v and %v", c.S, a, b, c.GPT2, c.Smol)
		}
	}
	if id, _ := gpt2.EOS(); id != 50256 {
		t.Errorf("gpt2 ends a text with %d", id)
	}
	t.Logf("%d texts", len(cases))
}

func TestBlocks(t *testing.T) {
	k := decode[kinds](gunzip("testdata/kinds.json.gz"))
	text := strings.Repeat("It's  the\n\n 12 é. ", 1000) + strings.Repeat("line\n", 4000)
	for name, kind := range k.Kinds {
		tok := must(parse(kind.Tokenizer))
		var blocks [][]int32
		err := tok.Blocks(strings.NewReader(text), func(_ int, encode func() []int32) error {
			blocks = append(blocks, encode())
			return nil
		})
		if err != nil || len(blocks) < 3 || !slices.Equal(slices.Concat(blocks...), tok.Encode(text)) {
			t.Errorf("%s: the %d blocks differ from the whole: %v", name, len(blocks), err)
		}
	}
	word := []byte(strings.Repeat("大", maxBlock/3+1))[:maxBlock]
	if n, _, _ := scanBlock(word, false); n == 0 || n%3 != 0 {
		t.Errorf("an endless word is cut at byte %d", n)
	}
}

// With a quadratic algorithm, this test would not finish.
func TestLongWord(t *testing.T) {
	if testing.Short() {
		t.Skip("encodes half a megabyte")
	}
	const n = 1 << 19
	tok := must(parse([]byte(`{"model": {"vocab": {"a": 0, "aa": 1, "aaaa": 2}, "merges": ["a a", "aa aa"]}}`)))
	if got := tok.Encode(strings.Repeat("a", n+3)); len(got) != n/4+2 || !slices.Equal(got[n/4-1:], []int32{2, 1, 0}) {
		t.Errorf("got %d tokens", len(got))
	}
}

func TestDecoderKeepsCharactersWhole(t *testing.T) {
	tok := must(Load(os.DirFS(tiny)))
	d, ids := tok.NewDecoder(true), tok.Encode("é😀")
	var got []string
	for _, id := range append(ids, 9999, ids[1], ids[0]) {
		got = append(got, d.Next(id))
	}
	got = append(got, d.Flush())
	if want := []string{"", "é", "", "", "", "😀", "", "\uFFFD", "", "\uFFFD"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestConfig(t *testing.T) {
	tok := must(Load(fstest.MapFS{
		"tokenizer.json": {Data: append([]byte("\ufeff"), must(os.ReadFile(tiny+"/tokenizer.json"))...)},
		"config.json":    {Data: []byte(`{"bos_token_id": 1, "eos_token_id": [0, 2]}`)},
		"tokenizer_config.json": {Data: []byte(`{"bos_token": null, "eos_token": {"content": "<end>"},
			"added_tokens_decoder": {"320": {"content": "<end>"}}}`)},
	}))
	eos, _ := tok.EOS()
	if control, _ := tok.FindControl("a<end>"); eos != 320 || control != 320 || len(tok.Named()) != 1 {
		t.Errorf("EOS %d, control %d, named %v", eos, control, tok.Named())
	}
}

func TestRefusals(t *testing.T) {
	const start = `{"model": {"vocab": {"a": 0}, "merges": []}, `
	for _, c := range [][2]string{
		{`{"model": {"type": "Unigram", "vocab": [["a", 0.5]]}}`, `model "Unigram"`},
		{`{"model": {"vocab": {}}}`, "no merges"},
		{`{"model": {"merges": [], "dropout": 0.1}}`, "dropout"},
		{`{"model": {"merges": [], "end_of_word_suffix": "</w>"}}`, "end_of_word_suffix"},
		{`{"model": {"vocab": {"a": 0}, "merges": ["a a"]}}`, `merge 1 needs "aa"`},
		{`{"model": {"vocab": {"a": 0, "b": 0}, "merges": []}}`, "used twice"},
		{start + `"normalizer": {"type": "Sequence", "normalizers": [{"type": "NFKC"}]}}`, `normalizer "NFKC"`},
		{start + `"pre_tokenizer": {"type": "Whitespace"}}`, `pre_tokenizer "Whitespace"`},
		{start + `"pre_tokenizer": {"type": "Split", "behavior": "Contiguous"}}`, `"Contiguous"`},
		{start + `"pre_tokenizer": {"type": "Split", "behavior": "Isolated", "pattern": {"Regex": "[a&&b]"}}}`, "a&&b"},
		{start + `"post_processor": {"type": "RobertaProcessing"}}`, "RobertaProcessing"},
		{start + `"decoder": {"type": "CTC"}}`, `decoder "CTC"`},
		{start + `"added_tokens": [{"content": "a", "single_word": true}]}`, "single_word"},
		{start, "cut short"},
	} {
		if _, err := parse([]byte(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %q", c[0], err, c[1])
		}
	}
	if _, err := Load(fstest.MapFS{}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an empty folder: %v", err)
	}
}
