// Package gguf writes a language model as a GGUF file, which llama.cpp and ollama run. It starts from what a Hugging
// Face folder says: the keys of config.json, the names of the tensors, and tokenizer.json.
//
//	file.go          the format
//	architecture.go  the keys that describe the network
//	rope.go          those for the positions
//	tensor.go        the tensors' names, layouts and number formats
//	vocabulary.go    the tokenizer
package gguf

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"shoal/internal/jsonobj"
	"shoal/internal/tokenizer"
	"shoal/model"
)

// Model is what a file is made from.
type Model struct {
	Name   string
	Config []byte        // config.json, as package family writes it
	Params []model.Param // with the names and shapes of model.safetensors

	Tokenizer     *tokenizer.Tokenizer
	TokenizerJSON []byte
	Ends          []int32 // the tokens that end generation; the usual one comes first

	// A chat model has a template in Jinja, and Prompt is one that it gives.
	Template, Prompt string
}

// A File is laid out and ready to be written.
type File struct {
	// Start is the text of the token that llama.cpp puts before every prompt by itself, or "".
	Start string
	// Context is the longest context with which llama.cpp computes the model as Shoal does, or 0 for the model's own.
	Context int
	// Notes says where llama.cpp or ollama will differ from Shoal.
	Notes []string
	// NotInOllama is why ollama would compute the model wrongly, or nil.
	NotInOllama error

	keys    []pair
	tensors []tensor
}

type pair struct {
	key   string
	value any
}

func (f *File) set(key string, value any) { f.keys = append(f.keys, pair{key, value}) }

const (
	magic     = "GGUF"
	version   = 3
	alignment = 32 // of each tensor's data
	ownKey    = "shoal.exported"
)

// New lays out a file whose matrices have the given type. It refuses what llama.cpp would compute differently.
func New(m Model, matrices Type) (*File, error) {
	config, err := jsonobj.Parse("config.json", m.Config)
	if err != nil {
		return nil, err
	}
	f := &File{}
	f.set(ownKey, true)
	f.set("general.file_type", types[matrices].fileType)
	f.set("general.quantization_version", 2)
	n := newNetwork(f, config)
	if config.Err != nil {
		return nil, config.Err
	}
	if err := n.addTensors(m.Params, matrices); err != nil {
		return nil, err
	}
	return f, f.addVocabulary(m, n.vocab)
}

// Size returns the number of bytes that Write writes.
func (f *File) Size() int64 {
	size := int64(len(f.header()))
	for _, t := range f.tensors {
		size += aligned(t.size())
	}
	return size
}

// Read fills dst with a parameter's values, starting at element first.
type Read = func(name string, first int, dst []float32) error

// Write writes the file from start to end. It reads each value once, and one parameter after the other.
func (f *File) Write(w io.Writer, read Read) error {
	if _, err := w.Write(f.header()); err != nil {
		return err
	}
	for _, t := range f.tensors {
		if err := t.write(w, read); err != nil {
			return err
		}
		if _, err := w.Write(make([]byte, aligned(t.size())-t.size())); err != nil {
			return err
		}
	}
	return nil
}

func aligned(size int64) int64 { return (size + alignment - 1) / alignment * alignment }

var order = binary.LittleEndian

func (f *File) header() []byte {
	b := order.AppendUint32([]byte(magic), version)
	b = order.AppendUint64(order.AppendUint64(b, uint64(len(f.tensors))), uint64(len(f.keys)))
	for _, p := range f.keys {
		b = appendValue(appendString(b, p.key), p.value)
	}
	var offset int64
	for _, t := range f.tensors {
		b = order.AppendUint32(appendString(b, t.name), uint32(len(t.shape)))
		for _, n := range slices.Backward(t.shape) {
			b = order.AppendUint64(b, uint64(n))
		}
		b = order.AppendUint64(order.AppendUint32(b, types[t.kind].id), uint64(offset))
		offset += aligned(t.size())
	}
	return append(b, make([]byte, aligned(int64(len(b)))-int64(len(b)))...)
}

func appendString(b []byte, s string) []byte {
	return append(order.AppendUint64(b, uint64(len(s))), s...)
}

// The types of values.
const (
	uint32Value  = 4
	int32Value   = 5
	float32Value = 6
	boolValue    = 7
	stringValue  = 8
	arrayValue   = 9
)

func appendValue(b []byte, value any) []byte {
	array := func(kind uint32, n int) []byte {
		return order.AppendUint64(order.AppendUint32(order.AppendUint32(b, arrayValue), kind), uint64(n))
	}
	switch v := value.(type) {
	case string:
		return appendString(order.AppendUint32(b, stringValue), v)
	case []string:
		b = array(stringValue, len(v))
		for _, s := range v {
			b = appendString(b, s)
		}
		return b
	case int:
		b, value = order.AppendUint32(b, uint32Value), uint32(v)
	case float64:
		b, value = order.AppendUint32(b, float32Value), float32(v)
	case bool:
		b = order.AppendUint32(b, boolValue)
	case []int32:
		b = array(int32Value, len(v))
	case []float32:
		b = array(float32Value, len(v))
	default:
		panic(fmt.Sprintf("gguf: a value of type %T", value))
	}
	b, _ = binary.Append(b, order, value) // all of these types have a fixed size
	return b
}

// cannot words the refusal of something that llama.cpp lacks.
func cannot(format string, args ...any) error {
	return fmt.Errorf("llama.cpp and ollama have no %s: run this model with Shoal or transformers",
		fmt.Sprintf(format, args...))
}
