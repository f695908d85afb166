package tokenizer

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
)

// file is tokenizer.json. Its truncation and padding are ignored, as in transformers.
type file struct {
	AddedTokens   []addedToken `json:"added_tokens"`
	Normalizer    *step
	PreTokenizer  *step `json:"pre_tokenizer"`
	PostProcessor *step `json:"post_processor"`
	Decoder       *step
	Model         modelFile
}

// A step is a normalizer, pre-tokenizer, post-processor or decoder. Type says which fields apply.
type step struct {
	Type string

	Normalizers, Pretokenizers, Processors, Decoders []*step // of a Sequence

	Pattern          struct{ String, Regex string }
	Behavior         string
	Invert           bool
	Content          string
	Prepend          string
	Replacement      string
	PrependScheme    string `json:"prepend_scheme"`
	AddPrefixSpace   *bool  `json:"add_prefix_space"`
	UseRegex         *bool  `json:"use_regex"`
	Split            *bool
	IndividualDigits bool `json:"individual_digits"`
	Start, Stop      int

	Single        []struct{ SpecialToken *struct{ ID string } } // the item without a token stands for the text
	SpecialTokens map[string]struct{ IDs []int32 }              `json:"special_tokens"`
}

// each calls f for s, or for its members if s is a Sequence. s may be nil.
func (s *step) each(f func(*step) error) error {
	if s == nil {
		return nil
	}
	if s.Type != "Sequence" {
		return f(s)
	}
	for _, member := range slices.Concat(s.Normalizers, s.Pretokenizers, s.Processors, s.Decoders) {
		if err := member.each(f); err != nil {
			return err
		}
	}
	return nil
}

// prependScheme says when Metaspace puts a space before a text. Old files have only add_prefix_space.
func (s *step) prependScheme() string {
	if isFalse(s.AddPrefixSpace) {
		return "never"
	}
	return cmp.Or(s.PrependScheme, "always")
}

// isFalse reports whether an option that defaults to true is turned off.
func isFalse(option *bool) bool { return option != nil && !*option }

const useBPE = "use a model with a BPE tokenizer like that of GPT-2, Llama or Qwen"

func unsupported(what, name string) error {
	return fmt.Errorf("%s %.200q is not supported: %s", what, name, useBPE)
}

// Load reads the tokenizer in a model's folder. If there is no tokenizer.json, the error wraps fs.ErrNotExist.
func Load(folder fs.FS) (*Tokenizer, error) {
	var f file
	found, err := ReadJSON(folder, "tokenizer.json", &f)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("tokenizer.json: %w: download it, or write it with AutoTokenizer's save_pretrained",
			fs.ErrNotExist)
	}
	c, err := readConfig(folder)
	if err != nil {
		return nil, err
	}
	t, err := build(&f, c)
	if err != nil {
		return nil, fmt.Errorf("tokenizer.json: %w", err)
	}
	return t, nil
}

func build(f *file, c *config) (*Tokenizer, error) {
	model, err := newBPE(&f.Model)
	if err != nil {
		return nil, err
	}
	t := &Tokenizer{model: model, tokens: make(map[int32]string, len(model.vocab)), added: map[string]addedToken{}}
	if err := cmp.Or(f.Normalizer.each(t.addNormalizer), f.PreTokenizer.each(t.addSplitter),
		f.PostProcessor.each(t.addPostProcessor), f.Decoder.each(t.decoding.add)); err != nil {
		return nil, err
	}
	for token, id := range model.vocab {
		if _, taken := t.tokens[id]; taken || id < 0 {
			return nil, fmt.Errorf("model.vocab: the id %d is negative or used twice", id)
		}
		t.tokens[id] = token
	}
	for _, token := range slices.Concat(f.AddedTokens, c.addedTokens()) {
		if err := t.addToken(token); err != nil {
			return nil, err
		}
	}
	t.named = c.named(t.tokens)
	if id, ok := t.EOS(); ok { // not every file marks it as special
		t.control.add(addedToken{ID: id, Content: t.tokens[id]})
	}
	return t, nil
}

// addToken adds a token, unless it was added before.
func (t *Tokenizer) addToken(token addedToken) error {
	switch _, known := t.added[token.Content]; {
	case known || token.Content == "":
		return nil
	case token.SingleWord:
		return unsupported("single_word for the token", token.Content)
	case token.ID < 0:
		return fmt.Errorf("the id of %.40q is negative", token.Content)
	}
	t.tokens[token.ID], t.added[token.Content] = token.Content, token
	if token.Special {
		t.control.add(token)
	}
	if token.Normalized {
		token.Content = t.normalize(token.Content, atStart)
		t.normalized.add(token)
	} else {
		t.raw.add(token)
	}
	return nil
}

func (t *Tokenizer) addPostProcessor(s *step) error {
	if s.Type == "ByteLevel" { // it changes only offsets
		return nil
	}
	if s.Type != "TemplateProcessing" {
		return unsupported("post_processor", s.Type)
	}
	side := &t.prefix
	for _, item := range s.Single {
		if item.SpecialToken == nil {
			side = &t.suffix
		} else {
			*side = append(*side, s.SpecialTokens[item.SpecialToken.ID].IDs...)
		}
	}
	return nil
}
