package gguf

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/text"
	"shoal/internal/tokenizer"
)

// The types of tokens.
const (
	normalToken  = 1
	unknownToken = 2
	controlToken = 3
	addedToken   = 4 // matched as a whole, and printed as it is spelled
	unusedToken  = 5
	byteToken    = 6
)

// space stands for a space in the tokens of SentencePiece.
const space = "▁"

// layout is the part of tokenizer.json that says how a text is cut into words.
type layout struct {
	Normalizer   *step
	PreTokenizer *step `json:"pre_tokenizer"`
	Model        struct {
		ByteFallback bool `json:"byte_fallback"`
		IgnoreMerges bool `json:"ignore_merges"`
	}
}

type step struct {
	Type                       string
	Normalizers, Pretokenizers []*step

	Pattern                                 struct{ String, Regex string }
	Behavior, Content, Prepend, Replacement string
	Invert                                  bool
	PrependScheme                           string `json:"prepend_scheme"`
	AddPrefixSpace                          *bool  `json:"add_prefix_space"`
	UseRegex                                *bool  `json:"use_regex"`
	Split                                   *bool
	IndividualDigits                        bool `json:"individual_digits"`
}

// Some steps, as effects spells them.
const (
	toBytes       = "ByteLevel"
	markSpaces    = "Replace spaces with " + space
	prependAlways = "Prepend " + space
	prependFirst  = "Metaspace with prepend_scheme first"
)

// effects lists what a step does, in words that are the same for all ways to write it. s may be nil.
func (s *step) effects() (list []string) {
	if s == nil {
		return nil
	}
	on := func(option *bool) bool { return option == nil || *option }
	add := func(when bool, effect string) {
		if when {
			list = append(list, effect)
		}
	}
	switch s.Type {
	case "Sequence":
		for _, member := range slices.Concat(s.Normalizers, s.Pretokenizers) {
			list = append(list, member.effects()...)
		}
	case "NFC": // llama.cpp leaves this out, and nearly all text is composed already
	case "Prepend":
		add(true, "Prepend "+s.Prepend)
	case "Replace":
		add(true, "Replace "+strings.Replace(s.Pattern.String, " ", "spaces", 1)+" with "+s.Content)
	case "Digits":
		add(s.IndividualDigits, digit)
		add(!s.IndividualDigits, digit+"+")
	case "Split":
		// Keeping only the matches is the same as isolating them, because the known patterns match everything.
		isolates := s.Behavior == "Isolated" || s.Behavior == "Removed" && s.Invert
		add(isolates && s.Pattern.Regex != "", s.Pattern.Regex)
		add(!isolates || s.Pattern.Regex == "", fmt.Sprintf("Split at %q", s.Pattern.String+s.Pattern.Regex))
	case "ByteLevel":
		add(on(s.AddPrefixSpace), "ByteLevel with add_prefix_space")
		add(on(s.UseRegex), gpt2Words)
		add(true, toBytes)
	case "Metaspace":
		add(true, "Replace spaces with "+s.Replacement)
		scheme := cmp.Or(s.PrependScheme, "always")
		add(on(s.AddPrefixSpace) && scheme != "never", "Metaspace with prepend_scheme "+scheme)
		add(on(s.Split), "Metaspace with split")
	default:
		add(true, s.Type)
	}
	return list
}

// The patterns that llama.cpp has built in, as tokenizer.json spells them.
const (
	digit       = `\p{N}`
	gpt2Words   = "GPT-2's pattern"
	contraction = `(?i:'s|'t|'re|'ve|'m|'ll|'d)`
	lead        = `[^\r\n\p{L}\p{N}]?`
	upper       = `[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]`
	lower       = `[\p{Ll}\p{Lm}\p{Lo}\p{M}]`
	blanks      = `|\s*[\r\n]+|\s+(?!\S)|\s+`
	signs       = `| ?[^\s\p{L}\p{N}]+[\r\n]*` + blanks
	signsSlash  = `| ?[^\s\p{L}\p{N}]+[\r\n/]*` + blanks
	llama3Words = contraction + `|` + lead + `\p{L}+|\p{N}{1,3}` + signs
	qwenWords   = contraction + `|` + lead + `\p{L}+|\p{N}` + signs
	tekkenWords = lead + upper + `*` + lower + `+|` + lead + upper + `+` + lower + `*|\p{N}` + signsSlash
	gpt4oWords  = lead + upper + `*` + lower + `+` + contraction + `?|` +
		lead + upper + `+` + lower + `*` + contraction + `?|\p{N}{1,3}` + signsSlash
)

// preTokenizers lists values of tokenizer.ggml.pre.
var preTokenizers = []struct {
	name         string
	patterns     []string
	ignoreMerges bool
}{
	{"gpt-2", []string{gpt2Words}, false},
	{"smollm", []string{digit, gpt2Words}, false},
	{"llama-bpe", []string{llama3Words}, true},
	{"dbrx", []string{llama3Words}, false},
	{"qwen2", []string{qwenWords}, false},
	{"tekken", []string{tekkenWords}, true},
	{"gpt-4o", []string{gpt4oWords}, false},
}

// A vocabulary has a token for each row of the embedding.
type vocabulary struct {
	Model
	file   *File
	tokens []string
	kinds  []int32
	merges []tokenizer.Merge
}

func (f *File) addVocabulary(m Model, size int) (err error) {
	var l layout
	if err := json.Unmarshal(text.UTF8(m.TokenizerJSON), &l); err != nil {
		return fmt.Errorf("tokenizer.json: %w", err)
	}
	v := &vocabulary{Model: m, file: f, tokens: make([]string, size), kinds: make([]int32, size)}
	if err := v.fill(); err != nil {
		return err
	}
	effects := slices.Concat(l.Normalizer.effects(), l.PreTokenizer.effects())
	if last := len(effects) - 1; last >= 0 && effects[last] == toBytes {
		err = v.byteLevel(effects[:last], l.Model.IgnoreMerges)
	} else {
		err = v.sentencePiece(effects, l)
	}
	v.set("tokens", v.tokens)
	v.set("token_type", v.kinds)
	v.addRoles()
	v.addName()
	if m.Template != "" {
		f.set("tokenizer.chat_template", m.Template)
	}
	return err
}

func (v *vocabulary) set(key string, value any) { v.file.set("tokenizer.ggml."+key, value) }
func (v *vocabulary) has(id int32) bool         { return id >= 0 && int(id) < len(v.tokens) }

func (v *vocabulary) fill() error {
	seen := make(map[string]bool, len(v.tokens))
	for id := range v.tokens {
		token, kind := v.Tokenizer.Token(int32(id)), int32(normalToken)
		if token == "" { // embeddings are often padded
			token, kind = fmt.Sprintf("[PAD%d]", id), unusedToken
		}
		if seen[token] {
			return cannot("tokenizer in which %.40q has two ids", token)
		}
		v.tokens[id], v.kinds[id], seen[token] = token, kind, true
	}
	for _, token := range v.Tokenizer.Added() {
		if v.has(token.ID) {
			if v.kinds[token.ID] = addedToken; token.Special || slices.Contains(v.Ends, token.ID) {
				v.kinds[token.ID] = controlToken
			}
		}
	}
	v.merges = slices.DeleteFunc(v.Tokenizer.Merges(), func(m tokenizer.Merge) bool {
		return !v.has(m.Left) || !v.has(m.Right) || !v.has(m.Result)
	})
	return nil
}

func (v *vocabulary) byteLevel(patterns []string, ignoreMerges bool) error {
	if len(v.merges) == 0 && len(patterns) == 0 { // each byte is a token, wherever the words end
		patterns = []string{gpt2Words}
	}
	name, exact := "", false
	for _, pre := range preTokenizers {
		if slices.Equal(pre.patterns, patterns) && !exact {
			name, exact = pre.name, pre.ignoreMerges == ignoreMerges
		}
	}
	switch {
	case name == "":
		return cannot("tokenizer with the steps %.300s", text.Line(strings.Join(append(patterns, toBytes), ", ")))
	case !exact && !v.Tokenizer.MergesReachAll():
		return cannot("%s tokenizer whose ignore_merges is %t", name, ignoreMerges)
	}
	merges := make([]string, len(v.merges))
	for i, m := range v.merges {
		merges[i] = v.tokens[m.Left] + " " + v.tokens[m.Right]
	}
	v.set("model", "gpt2")
	v.set("pre", name)
	v.set("merges", merges)
	return nil
}

// sentencePiece describes a BPE over characters. llama.cpp takes no merges for it, but joins the neighbors whose result
// has the highest score. So a token's score is minus the rank of its first merge.
func (v *vocabulary) sentencePiece(effects []string, l layout) error {
	for i, effect := range effects {
		idle := effect == `Split at " "` && slices.Contains(effects[:i], markSpaces) // no space is left
		if effect != markSpaces && effect != prependAlways && effect != prependFirst && !idle {
			return cannot("tokenizer with the step %.300s", text.Line(effect))
		}
	}
	switch {
	case !slices.Contains(effects, markSpaces):
		return cannot("tokenizer that neither works on bytes nor writes spaces as " + space)
	case !l.Model.ByteFallback:
		return cannot("tokenizer over characters without byte_fallback")
	case l.Model.IgnoreMerges && !v.Tokenizer.MergesReachAll():
		return cannot("tokenizer over characters with ignore_merges")
	}
	unmerged := -float32(len(v.merges) + 1)
	scores := slices.Repeat([]float32{unmerged}, len(v.tokens))
	for rank, m := range slices.Backward(v.merges) {
		scores[m.Result] = -float32(rank + 1)
	}
	bytes, unknown := 0, v.Tokenizer.Named()["unk_token"]
	for id, token := range v.tokens {
		switch {
		case byteName.MatchString(token):
			v.kinds[id] = byteToken
			bytes++
		case token == unknown && v.kinds[id] != normalToken:
			v.kinds[id] = unknownToken
		case v.kinds[id] == addedToken && strings.Contains(token, space): // Gemma's indents must be printed as spaces
			v.kinds[id] = normalToken
			// Spelled with real spaces, a token is out of the merges' reach.
			if plain := strings.ReplaceAll(token, space, " "); scores[id] == unmerged && token != space &&
				!slices.Contains(v.tokens, plain) {
				v.tokens[id] = plain
			}
		}
	}
	for b := 0; bytes < 256 && b < 256; b++ { // llama.cpp takes a character's own token if that of its byte is missing
		if name := fmt.Sprintf("<0x%02X>", b); !slices.Contains(v.tokens, name) &&
			(b >= 0x80 || !slices.Contains(v.tokens, string(rune(b)))) {
			return cannot("tokenizer over characters without the token %s", name)
		}
	}
	v.mergeRuns("\n", scores)
	v.mergeRuns("\t", scores)
	v.set("model", "llama")
	v.set("pre", "default")
	v.set("scores", scores)
	// llama.cpp puts a space after every added token too, or nowhere. A chat that begins with one must have none.
	opened := slices.ContainsFunc(v.Tokenizer.Added(), func(t tokenizer.Added) bool {
		return strings.HasPrefix(v.Prompt, t.Content)
	})
	v.set("add_space_prefix", slices.Contains(effects, prependAlways) || slices.Contains(effects, prependFirst) && !opened)
	return nil
}

// mergeRuns makes ordinary tokens of Gemma's added ones for 1 to n equal characters. ollama looks for added tokens in
// the order of their ids, and would never find any but the shortest. Merging the longest first has the right result.
func (v *vocabulary) mergeRuns(char string, scores []float32) {
	var runs []int
	longest := 0
	for id, token := range v.tokens {
		if !strings.Contains(token, char) {
			continue
		}
		if v.kinds[id] != addedToken || strings.Trim(token, char) != "" { // the character has other merges too
			return
		}
		runs, longest = append(runs, id), max(longest, len(token))
	}
	if len(runs) == longest { // each is made from the one before
		for _, id := range runs {
			v.kinds[id], scores[id] = normalToken, float32(len(v.tokens[id]))
		}
	}
}

var byteName = regexp.MustCompile(`^<0x[0-9A-F]{2}>$`)

// addRoles says which tokens begin and end a text.
func (v *vocabulary) addRoles() {
	role := func(name string, id int32) {
		if v.has(id) {
			v.set(name+"_token_id", int(id))
		}
	}
	named := func(key string) int32 { return int32(slices.Index(v.tokens, v.Tokenizer.Named()[key])) }
	start := named("bos_token")
	if prefix := v.Tokenizer.Prefix(); len(prefix) > 0 && v.has(prefix[0]) {
		// A chat has only the tokens that its template writes.
		if start = prefix[0]; v.Template == "" || strings.HasPrefix(v.Prompt, v.tokens[start]) {
			v.file.Start = v.tokens[start]
		}
	}
	role("bos", start)
	role("unknown", named("unk_token"))
	role("padding", named("pad_token"))
	for i, name := range []string{"eos", "eot", "eom"}[:min(3, len(v.Ends))] { // llama.cpp stops at each of these
		role(name, v.Ends[i])
	}
	v.set("eos_token_ids", v.Ends) // and ollama at these
	v.set("add_bos_token", v.file.Start != "")
	v.set("add_eos_token", false)
}

var phi3Name = regexp.MustCompile(`(?i)(phi)-?(3)`)

// addName sets general.name. The format can't say that a token swallows the white space next to it. But llama.cpp
// assumes it of a model whose name has "phi3" in it, and fails if that model lacks one of Phi-3's tokens.
func (v *vocabulary) addName() {
	name, added := phi3Name.ReplaceAllString(v.Name, "$1 $2"), v.Tokenizer.Added()
	strips := slices.IndexFunc(added, func(t tokenizer.Added) bool { return t.LStrip || t.RStrip })
	lacks := func(token string) bool { return !slices.Contains(v.tokens, token) }
	switch {
	case strips < 0:
	case added[strips].RStrip && !slices.ContainsFunc([]string{"<unk>", "<s>", "</s>", "<|endoftext|>"}, lacks):
		name += " (phi3)"
	default:
		v.file.Notes = append(v.file.Notes, fmt.Sprintf("llama.cpp keeps white space next to tokens such as %.40q, "+
			"which the model's tokenizer drops: begin no message with a space", added[strips].Content))
	}
	v.file.set("general.name", name)
}
