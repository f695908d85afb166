package modeldir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"shoal/internal/data"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/model"
)

// companions are the files of a model's folder besides the weights.
type companions struct {
	layout layout
	config object            // lacks the run id and the state hash
	files  map[string][]byte // the other files, with names from folderFiles

	chats   bool       // the model has a chat template
	trained *data.Chat // the chats that it has learned, or nil
}

// newCompanions takes the parent's files, if there is a parent, and adapts them to what the run trains.
func newCompanions(t *task.Task) (*companions, error) {
	c := &companions{layout: wholeLayout, config: describe(t), files: map[string][]byte{}}
	if err := c.fill(t); err != nil {
		return nil, fmt.Errorf("the model to start from: %w", err)
	}
	delete(c.files, pretrained.ConfigFile)
	if len(model.BaseTensors(t.Model)) > 0 {
		c.describeAdapter(t)
	}
	return c, nil
}

// complete adds the files that only the peer which saves the model needs, and the configuration.
func (c *companions) complete(runID, stateHash string, notice func(string)) {
	c.addModelfile(notice)
	if len(c.files) > 0 {
		c.config["shoal_files"] = slices.Sorted(maps.Keys(c.files))
	}
	c.config["shoal_run_id"], c.config["shoal_state_hash"] = runID, stateHash
	c.files[c.layout.config] = c.config.encode()
}

func (c *companions) fill(t *task.Task) (err error) {
	if t.Parent != nil {
		if c.files, err = pretrained.Companions(t.Parent); err != nil {
			return err
		}
	}
	switch m := t.Run.Model; {
	case family.TraitsOf(m.Type).Processor:
		return c.describeImages(t)
	case !m.Language():
		return nil
	case t.Run.Data.Bytes() && c.files[pretrained.TokenizerFile] == nil:
		c.files = byteTokenizer(cmp.Or(m.Positions, m.Context))
		maps.Copy(c.config, object{"shoal_byte_tokens": true, "bos_token_id": nil, "eos_token_id": nil})
		return nil
	}
	if err := c.inheritTokenIDs(); err != nil {
		return err
	}
	if id := t.Identity(); id != nil && id.Chat != nil {
		if err := c.describeChat(id.Chat); err != nil {
			return err
		}
	}
	return c.spreadTemplate()
}

// spreadTemplate puts the chat template where transformers 5 looks for it, and where older programs do.
func (c *companions) spreadTemplate() error {
	if source := c.files[pretrained.TemplateFile]; source != nil {
		c.chats = true
		return c.set(pretrained.TokenizerConfigFile, object{"chat_template": string(text.UTF8(source))})
	}
	for _, name := range []string{pretrained.TokenizerConfigFile, "chat_template.json"} {
		o, _ := parseObject(c.files, name) // only who reads text needs these files, and is told if they are damaged
		value, _ := o["chat_template"].(json.RawMessage)
		var source string
		switch json.Unmarshal(value, &source); {
		case source != "":
			c.files[pretrained.TemplateFile] = []byte(source)
			return c.spreadTemplate()
		case bytes.HasPrefix(value, []byte("[")): // several templates, which a file would hide
			c.chats = true
			return nil
		}
	}
	return nil
}

// describeAdapter turns the folder into an adapter's. It keeps the tokenizer, which may have a new chat template.
func (c *companions) describeAdapter(t *task.Task) {
	base := cmp.Or(t.Origin, &data.Parent{}) // there is none if the folder is only being checked
	c.layout, c.config["shoal_base"] = adapterLayout, base
	c.files[pretrained.AdapterConfigFile] = object(pretrained.DescribeAdapter(t.Run, base)).encode()
}

// set changes keys of a JSON file, which it creates if needed.
func (c *companions) set(name string, keys object) error {
	o, err := parseObject(c.files, name)
	if err == nil {
		maps.Copy(o, keys)
		c.files[name] = o.encode()
	}
	return err
}

// inheritTokenIDs copies the ids of the special tokens from the parent's config.json.
func (c *companions) inheritTokenIDs() error {
	ids, err := parseObject(c.files, pretrained.ConfigFile)
	maps.DeleteFunc(ids, func(key string, _ any) bool {
		return key != "bos_token_id" && key != "eos_token_id" && key != "pad_token_id"
	})
	maps.Copy(c.config, ids)
	if len(ids) > 0 && c.files[pretrained.GenerationFile] == nil {
		c.files[pretrained.GenerationFile] = ids.encode()
	}
	return err
}

// describeChat records the template and the token that ends an answer. Different programs look for these in different
// places, and a program that doesn't find the end token never stops generating.
func (c *companions) describeChat(chat *data.Chat) error {
	ends, err := endTokens(c.files)
	if err != nil {
		return err
	}
	c.trained, c.config["eos_token_id"] = chat, chat.EndID
	generation, tokenizer := object{"eos_token_id": chat.EndID}, object{"eos_token": chat.EndToken}
	if ends = slices.DeleteFunc(ends, func(id int32) bool { return id == chat.EndID }); len(ends) > 0 {
		generation["eos_token_id"] = slices.Insert(ends, 0, chat.EndID)
	}
	if c.files[pretrained.SpecialTokensFile] != nil {
		err = c.set(pretrained.SpecialTokensFile, tokenizer)
	}
	if chat.Template != "" {
		tokenizer["chat_template"] = chat.Template
		delete(c.files, pretrained.TemplateFile) // the parent's own would win
		delete(c.files, "chat_template.json")
	}
	// For this class, transformers builds a tokenizer of its own, which differs from tokenizer.json after a control token.
	if config, _ := parseObject(c.files, pretrained.TokenizerConfigFile); strings.HasPrefix(
		fmt.Sprintf("%s", config["tokenizer_class"]), `"LlamaTokenizer`) {
		tokenizer["tokenizer_class"] = "PreTrainedTokenizerFast"
	}
	return cmp.Or(err, c.set(pretrained.GenerationFile, generation), c.set(pretrained.TokenizerConfigFile, tokenizer))
}

// endTokens returns the ids of the tokens that end generation, according to a folder's files.
func endTokens(files map[string][]byte) (ids []int32, err error) {
	for _, name := range []string{pretrained.GenerationFile, pretrained.ConfigFile} {
		o, err := parseObject(files, name)
		if err != nil {
			return nil, err
		}
		value, _ := o["eos_token_id"].(json.RawMessage)
		var list []int32
		if json.Unmarshal(value, &list) != nil && json.Unmarshal(fmt.Appendf(nil, "[%s]", value), &list) != nil {
			return nil, fmt.Errorf("%s: eos_token_id must be a token id or a list of them", name)
		}
		ids = append(ids, list...)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// describeImages records the size and normalization of the images that the model was trained on.
func (c *companions) describeImages(t *task.Task) error {
	m := t.Run.Model
	mean, std, err := pretrained.Normalization(t.Parent, m.Channels)
	c.files[pretrained.PreprocessorFile] = object{
		"image_processor_type": "ViTImageProcessor",
		"do_resize":            true,
		"size":                 object{"height": m.Image, "width": m.Image},
		"do_rescale":           true,
		"do_normalize":         true,
		"image_mean":           mean,
		"image_std":            std,
	}.encode()
	return err
}
