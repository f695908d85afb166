package tokenizer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"shoal/internal/text"
)

// ReadText returns one of a tokenizer's files as UTF-8. A missing file is not an error.
func ReadText(folder fs.FS, name string) (content []byte, found bool, err error) {
	content, err = fs.ReadFile(folder, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case bytes.HasPrefix(content, []byte("version https://git-lfs.")):
		return nil, false, fmt.Errorf("%s is a Git LFS pointer, not the file itself: fetch it with git lfs pull", name)
	}
	return text.UTF8(content), true, nil
}

// ReadJSON decodes one of a tokenizer's files into v. A missing file is not an error.
func ReadJSON(folder fs.FS, name string, v any) (found bool, err error) {
	content, found, err := ReadText(folder, name)
	if !found {
		return false, err
	}
	if err := json.Unmarshal(content, v); err != nil {
		return false, fmt.Errorf("%s is damaged or cut short (%w): download it again", name, err)
	}
	return true, nil
}

// config is what the files beside tokenizer.json say about tokens.
type config struct {
	BOS   tokenName            `json:"bos_token"`
	EOS   tokenName            `json:"eos_token"`
	Pad   tokenName            `json:"pad_token"`
	Unk   tokenName            `json:"unk_token"`
	Added map[int32]addedToken `json:"added_tokens_decoder"`

	// GPT-2 names its tokens only by id, in config.json.
	BOSID any `json:"bos_token_id"`
	EOSID any `json:"eos_token_id"`
}

// A tokenName is written as a string, or as an object with the string under "content".
type tokenName struct {
	Content string
	given   bool // the key is present; a null value means that there is no such token
}

func (n *tokenName) UnmarshalJSON(b []byte) error {
	if n.given = true; b[0] == '{' {
		return json.Unmarshal(b, &struct{ Content *string }{&n.Content})
	}
	return json.Unmarshal(b, &n.Content)
}

func readConfig(folder fs.FS) (*config, error) {
	var c config
	for _, name := range []string{"config.json", "special_tokens_map.json", "tokenizer_config.json"} { // the last wins
		if _, err := ReadJSON(folder, name, &c); err != nil {
			return nil, err
		}
	}
	return &c, nil
}

// addedTokens returns the added tokens in the order of their ids. tokenizer.json may lack some of them.
func (c *config) addedTokens() (list []addedToken) {
	for _, id := range slices.Sorted(maps.Keys(c.Added)) {
		token := c.Added[id]
		token.ID = id
		list = append(list, token)
	}
	return list
}

// named returns the tokens that have a special role, such as eos_token.
func (c *config) named(tokens map[int32]string) map[string]string {
	either := func(name tokenName, id any) string {
		if name.given {
			return name.Content
		}
		if list, _ := id.([]any); len(list) > 0 {
			id = list[0]
		}
		if n, ok := id.(float64); ok {
			return tokens[int32(n)]
		}
		return ""
	}
	named := map[string]string{
		"bos_token": either(c.BOS, c.BOSID),
		"eos_token": either(c.EOS, c.EOSID),
		"pad_token": c.Pad.Content,
		"unk_token": c.Unk.Content,
	}
	maps.DeleteFunc(named, func(_, token string) bool { return token == "" })
	return named
}
