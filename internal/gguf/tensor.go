package gguf

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/x448/float16"

	"shoal/internal/base"
	"shoal/kernel/ref"
	"shoal/model"
)

// A Type is a number format.
type Type string

// The types that a file's matrices can have. Everything else is float32.
const (
	BF16 Type = "bf16"
	Q8   Type = "q8_0"
	F32  Type = "fp32"
)

const q8Block = 32 // values that share a scale

var types = map[Type]struct {
	id            uint32
	fileType      int // general.file_type of a file with such matrices
	values, bytes int // of one block
	encode        func(b []byte, values []float32) []byte
}{
	F32:  {0, 0, 1, 4, appendF32},
	BF16: {30, 32, 1, 2, appendBF16},
	Q8:   {8, 7, q8Block, 2 + q8Block, appendQ8},
}

func appendF32(b []byte, values []float32) []byte {
	for _, v := range values {
		b = order.AppendUint32(b, math.Float32bits(v))
	}
	return b
}

func appendBF16(b []byte, values []float32) []byte {
	for _, v := range values {
		b = order.AppendUint16(b, ref.ToBF16(v))
	}
	return b
}

// appendQ8 stores each block as a scale in float16, and its multiples from -127 to 127.
func appendQ8(b []byte, values []float32) []byte {
	for block := range slices.Chunk(values, q8Block) {
		var top uint32 // without their signs, floats are ordered like their bits
		for _, v := range block {
			top = max(top, math.Float32bits(v)&^(1<<31))
		}
		scale, inverse := math.Float32frombits(top)/127, 0.0
		if scale > 0 {
			inverse = 1 / float64(scale)
		}
		b = order.AppendUint16(b, float16.Fromfloat32(scale).Bits())
		for _, v := range block {
			b = append(b, byte(int8(math.RoundToEven(float64(v)*inverse))))
		}
	}
	return b
}

// These tables give llama.cpp's name for each layer of Hugging Face's.
var (
	llamaLayers = map[string]string{
		"embed_tokens": "token_embd", "norm": "output_norm", "lm_head": "output",
		"input_layernorm": "attn_norm", "post_attention_layernorm": "ffn_norm",
		"self_attn.q_proj": "attn_q", "self_attn.k_proj": "attn_k", "self_attn.v_proj": "attn_v",
		"self_attn.qkv_proj": "attn_qkv", "self_attn.o_proj": "attn_output",
		"self_attn.q_norm": "attn_q_norm", "self_attn.k_norm": "attn_k_norm",
		"mlp.gate_proj": "ffn_gate", "mlp.up_proj": "ffn_up", "mlp.gate_up_proj": "ffn_up", "mlp.down_proj": "ffn_down",
	}
	gemmaLayers = map[string]string{
		"post_attention_layernorm": "post_attention_norm", "pre_feedforward_layernorm": "ffn_norm",
		"post_feedforward_layernorm": "post_ffw_norm",
	}
	gpt2Layers = map[string]string{
		"wte": "token_embd", "wpe": "position_embd", "ln_f": "output_norm", "ln_1": "attn_norm", "ln_2": "ffn_norm",
		"attn.c_attn": "attn_qkv", "attn.c_proj": "attn_output", "mlp.c_fc": "ffn_up", "mlp.c_proj": "ffn_down",
	}
)

// paramName matches the number of the block if there is one, the layer, and the suffix.
var paramName = regexp.MustCompile(`^(?:model\.|transformer\.)?(?:(?:layers|h)\.(\d+)\.)?(.+)(\.weight|\.bias)$`)

type tensor struct {
	name  string
	shape []int
	kind  Type

	constant []float32 // the values, if they come from no parameter
	param    string
	piece    int                              // how many values are converted at a time
	change   func(values []float32) []float32 // gives a piece as llama.cpp wants it; may be nil
}

// pieceSize is the usual tensor.piece. It is a multiple of q8Block.
const pieceSize = 1 << 18

func (n *network) addConstant(name string, values []float32) {
	n.file.tensors = append(n.file.tensors,
		tensor{name: name, shape: []int{len(values)}, kind: F32, constant: values, piece: len(values)})
}

func (n *network) addTensors(params []model.Param, matrices Type) error {
	for _, p := range params {
		match := paramName.FindStringSubmatch(p.Name)
		if match == nil {
			return cannot("tensor %s", p.Name)
		}
		block, layer := match[1], cmp.Or(n.layers[match[2]], llamaLayers[match[2]])
		if layer == "" {
			return cannot("tensor %s", p.Name)
		}
		t := tensor{name: layer + match[3], shape: p.Shape, kind: F32, param: p.Name, piece: pieceSize}
		if block != "" {
			t.name = "blk." + block + "." + t.name
		}
		switch matrix := len(p.Shape) == 2; {
		case n.transposed && matrix && block != "":
			t.shape, t.piece = []int{p.Shape[1], p.Shape[0]}, p.Len()
			t.change = func(values []float32) []float32 { return base.Transpose(values, p.Shape[1]) }
		case n.interleaved && (layer == "attn_q" || layer == "attn_k"):
			width := p.Len() / p.Shape[0]
			t.piece, t.change = n.headDim*width, func(head []float32) []float32 { return interleave(head, width) }
		case n.normOffset != 0 && strings.HasSuffix(layer, "norm"):
			t.change = n.changeNorm(layer)
		}
		if len(t.shape) == 2 && layer != "position_embd" {
			if t.kind = matrices; t.shape[1]%types[matrices].values != 0 { // a block can't span rows
				t.kind = BF16
			}
		}
		n.file.tensors = append(n.file.tensors, t)
	}
	return nil
}

// interleave takes rows from the two halves of a head in turn.
func interleave(head []float32, width int) []float32 {
	mixed, half := make([]float32, 0, len(head)), len(head)/2
	for at := 0; at < half; at += width {
		mixed = append(append(mixed, head[at:at+width]...), head[half+at:half+at+width]...)
	}
	return mixed
}

func (n *network) changeNorm(layer string) func([]float32) []float32 {
	scale := float32(1)
	if layer == "attn_q_norm" {
		scale = cmp.Or(n.queryScale, 1)
	}
	return func(values []float32) []float32 {
		for i, v := range values {
			values[i] = (v + n.normOffset) * scale
		}
		return values
	}
}

func (t tensor) elements() int { return model.Param{Shape: t.shape}.Len() }

func (t tensor) size() int64 {
	kind := types[t.kind]
	return int64(t.elements()/kind.values) * int64(kind.bytes)
}

func (t tensor) write(w io.Writer, read Read) error {
	var encoded []byte
	total := t.elements()
	buffer := make([]float32, min(t.piece, total))
	for at := 0; at < total; at += t.piece {
		values := buffer[:min(t.piece, total-at)]
		if t.constant != nil {
			values = t.constant
		} else if err := read(t.param, at, values); err != nil {
			return err
		}
		if slices.ContainsFunc(values, func(v float32) bool { return v-v != 0 }) {
			return fmt.Errorf("tensor %s has values that are not finite: train again, with a lower learning rate", t.param)
		}
		if t.change != nil {
			values = t.change(values)
		}
		encoded = types[t.kind].encode(encoded[:0], values)
		if _, err := w.Write(encoded); err != nil {
			return err
		}
	}
	return nil
}
