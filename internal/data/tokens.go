package data

import (
	"encoding/binary"
	"math"

	"shoal/model"
)

// tokens reads samples from a range of a file of little-endian token ids. Raw text has one byte per id.
//
// Sample i has context tokens, starting at i*context. Each token's label is the next token, so every token except the
// first is predicted once. A short last sample is padded with token 0 and label -1, which the loss ignores.
type tokens struct {
	*store
	file    int
	width   int // bytes per id
	vocab   int
	context int
	first   int64 // index of the range's first token
	count   int64 // tokens in the range
}

// openTokens returns the training and held-out samples. Without a held-out file, it holds out the last tenth of the
// tokens, as nanoGPT does.
func openTokens(s *store, shape Shape) (train, held Samples, err error) {
	width := 1
	if s.manifest.Tokenized {
		width = 4
	}
	if s.manifest.Kind == "tokens" {
		if shape.Width != 8 && shape.Width != 16 && shape.Width != 32 {
			return nil, nil, s.errorf(0, "data.width is %d: tokens have 8, 16 or 32 bits", shape.Width)
		}
		width = shape.Width / 8
	}
	if shape.Context < 1 {
		return nil, nil, s.errorf(0, "model.context is %d: a sample has at least 1 token", shape.Context)
	}
	if s.manifest.Kind != "tokens" && width == 1 && shape.Vocab < math.MaxUint8+1 {
		return nil, nil, s.errorf(0, "model.vocab is %d: text is bytes and needs 256", shape.Vocab)
	}
	a, err := newTokens(s, 0, width, shape)
	if err != nil {
		return nil, nil, err
	}
	b := *a
	if len(s.manifest.Files) > 1 {
		other, err := newTokens(s, 1, width, shape)
		if err != nil {
			return nil, nil, err
		}
		b = *other
	}
	if shape.All {
		if b.Len() == 0 {
			return nil, nil, b.errorf(b.file, "it has %d tokens: at least 2 are needed, one to predict the other", b.count)
		}
		return a, &b, nil
	}
	if least := int64(shape.Context) + 1; a.count < least {
		if s.manifest.Tokenized {
			return nil, nil, s.errorf(0, "it has %d tokens, but a sample needs %d: lower model.context or add text",
				a.count, least)
		}
		return nil, nil, s.errorf(0,
			"it has %d bytes, %d tokens: at least %d (%d bytes) are needed, model.context plus one to predict",
			a.count*int64(width), a.count, least, least*int64(width))
	}
	if b.file == a.file {
		all := a.count
		a.count = nineTenths(all)
		b.first, b.count = a.count, all-a.count
		if b.Len() == 0 { // too short to split
			a.count, b.count = all, 0
		}
	}
	if eval := int64(shape.Eval); b.Len() > shape.Eval {
		b.count = eval*int64(b.context) + 1
	}
	if shape.Eval == 0 || b.Len() == 0 {
		return a, nil, nil
	}
	return a, &b, nil
}

// newTokens returns the samples of a whole file.
func newTokens(s *store, file, width int, shape Shape) (*tokens, error) {
	size := s.manifest.Files[file].Size
	if rest := size % int64(width); rest != 0 {
		return nil, s.errorf(file,
			"byte %d: it is cut short or does not hold %d-bit tokens (data.width): %d bytes are left over",
			size-rest, 8*width, rest)
	}
	return &tokens{s, file, width, shape.Vocab, shape.Context, 0, size / int64(width)}, nil
}

// Len returns the number of samples. The first token is never a label, so it doesn't count.
func (t *tokens) Len() int {
	if t.count < 2 {
		return 0
	}
	return int((t.count-2)/int64(t.context) + 1)
}

// Spec describes a sample: context tokens, each with a label.
func (t *tokens) Spec() model.Spec { return model.Spec{Tokens: t.context, Labels: t.context} }

// Read fills Tokens and Labels, both (N, context).
func (t *tokens) Read(indices []int, b *model.Batch) error {
	b.N, b.Floats, b.Lengths = len(indices), b.Floats[:0], nil
	b.Tokens = resize(b.Tokens, len(indices)*t.context)
	b.Labels = resize(b.Labels, len(indices)*t.context)
	raw := make([]byte, (t.context+1)*t.width)
	for n, i := range indices {
		if i < 0 || i >= t.Len() {
			return t.errorf(t.file, "sample %d was requested, but it has %d", i, t.Len())
		}
		at := int64(i) * int64(t.context)
		have := int(min(t.count-at, int64(t.context)+1))
		offset := (t.first + at) * int64(t.width)
		if err := t.read(t.file, offset, raw[:have*t.width]); err != nil {
			return err
		}
		lo, hi := n*t.context, (n+1)*t.context
		if err := t.sample(offset, raw[:have*t.width], b.Tokens[lo:hi], b.Labels[lo:hi]); err != nil {
			return err
		}
	}
	return nil
}

// sample decodes the ids in raw into inputs and labels. offset is their position in the file, for errors.
func (t *tokens) sample(offset int64, raw []byte, in, label []int32) error {
	for k := range in {
		in[k], label[k] = 0, -1
	}
	for k := range len(raw) / t.width {
		id := t.id(raw[k*t.width:])
		if id >= uint32(t.vocab) {
			return t.outside(offset+int64(k*t.width), id)
		}
		if k < len(in) {
			in[k] = int32(id)
		}
		if k > 0 {
			label[k-1] = int32(id)
		}
	}
	return nil
}

func (t *tokens) id(b []byte) uint32 {
	switch t.width {
	case 1:
		return uint32(b[0])
	case 2:
		return uint32(binary.LittleEndian.Uint16(b))
	}
	return binary.LittleEndian.Uint32(b)
}

func (t *tokens) outside(offset int64, id uint32) error {
	if t.manifest.Tokenized {
		return t.errorf(t.file, wrongTokenizer, id, t.vocab-1)
	}
	return t.errorf(t.file, "byte %d: the id of token %d is %d, model.vocab allows 0 to %d (data.width is %d)",
		offset, offset/int64(t.width), id, t.vocab-1, 8*t.width)
}

// Check validates all ids in the range.
func (t *tokens) Check() error {
	if t.width == 1 && t.vocab > math.MaxUint8 {
		return nil
	}
	first, end := t.first*int64(t.width), (t.first+t.count)*int64(t.width)
	return t.pieces(t.file, first, end, func(offset int64, b []byte) error {
		for k := 0; k+t.width <= len(b); k += t.width {
			if id := t.id(b[k:]); id >= uint32(t.vocab) {
				return t.outside(offset+int64(k), id)
			}
		}
		return nil
	})
}
