package modeldir

import (
	"cmp"
	"unicode"

	"shoal/internal/pretrained"
)

// byteCodec makes each byte a token. Unlike a tokenizer, it leaves invalid UTF-8 as it is.
var byteCodec = codec{
	vocab: 256,
	encode: func(text string) (ids []int32) {
		for _, b := range []byte(cmp.Or(text, "\n")) {
			ids = append(ids, int32(b))
		}
		return ids
	},
	decoder: func() decoder { return byteDecoder{} },
}

type byteDecoder struct{}

func (byteDecoder) Next(id int32) string { return string([]byte{byte(id)}) }
func (byteDecoder) Flush() string        { return "" }

// byteTokenizer returns the files of a byte-level BPE without merges. They tell other programs that each token is one
// byte.
func byteTokenizer(positions int) map[string][]byte {
	vocab, substitute := object{}, rune(256)
	for b := range rune(256) {
		symbol := b
		if b == ' ' || !unicode.IsPrint(b) { // the format spells these with characters from U+0100 on
			symbol = substitute
			substitute++
		}
		vocab[string(symbol)] = b
	}
	byteLevel := object{"type": "ByteLevel", "add_prefix_space": false, "trim_offsets": false, "use_regex": false}
	tokenizer := object{"version": "1.0", "added_tokens": []any{}, "normalizer": nil, "post_processor": nil,
		"pre_tokenizer": byteLevel, "decoder": byteLevel, "model": object{"type": "BPE", "vocab": vocab, "merges": []any{}}}
	config := object{"tokenizer_class": "PreTrainedTokenizerFast", "model_max_length": positions,
		"model_input_names": []string{"input_ids", "attention_mask"}, "clean_up_tokenization_spaces": false,
		"bos_token": nil, "eos_token": nil, "unk_token": nil, "pad_token": nil}
	return map[string][]byte{pretrained.TokenizerFile: tokenizer.encode(), pretrained.TokenizerConfigFile: config.encode()}
}
