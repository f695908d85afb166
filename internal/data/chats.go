package data

import (
	"encoding/binary"

	"shoal/model"
)

// Chat is what users of a model must know about the chats that it was trained on.
type Chat struct {
	System   string `json:"system,omitempty"`   // the system text, if all chats share one
	Template string `json:"template,omitempty"` // the chat template, unless it is the parent's own
	EndToken string `json:"end_token"`          // the token that ends an answer
	EndID    int32  `json:"end_id"`
}

// Learned is the bit that marks a token in a "chat" data set as counting in the loss. The other bits are its id.
const Learned = 1 << 31

// Uneven is a set of samples that differ in length.
type Uneven interface {
	Len() int
	// Length returns the number of tokens that a model reads of sample i. It needs no chunks.
	Length(i int) int
}

// maxChats limits the number of samples in a file, because their offsets are kept in memory.
const maxChats = 1 << 26

// chats reads samples of different lengths from two files of little-endian uint32. The first has the samples' tokens
// back to back, and the second has their lengths.
type chats struct {
	*store
	file           int // index of the first of the two files
	vocab, context int
	offsets        []int64 // sample i has the bytes from offsets[i] to offsets[i+1]
}

// openChats returns the training and held-out samples. Without held-out files, it holds out the last tenth.
func openChats(s *store, shape Shape) (train, held Samples, err error) {
	a, err := newChats(s, 0, shape)
	if err != nil {
		return nil, nil, err
	}
	b := a
	if len(s.manifest.Files) > 2 {
		if b, err = newChats(s, 2, shape); err != nil {
			return nil, nil, err
		}
	}
	if shape.All {
		return &a, &b, nil
	}
	if b.file == a.file {
		n := TrainingChats(a.Len())
		a.offsets, b.offsets = a.offsets[:n+1], a.offsets[n:]
	}
	if b.offsets = b.offsets[:min(b.Len(), shape.Eval)+1]; b.Len() == 0 {
		return &a, nil, nil
	}
	return &a, &b, nil
}

// TrainingChats returns how many of n samples are trained on, if no others are held out.
func TrainingChats(n int) int { return n - n/10 }

func newChats(s *store, file int, shape Shape) (chats, error) {
	c := chats{s, file, shape.Vocab, shape.Context, []int64{0}}
	lengths := file + 1
	size := s.manifest.Files[lengths].Size
	if size == 0 || size%4 != 0 || size/4 > maxChats {
		return c, s.errorf(lengths, "%d bytes are not the lengths of 1 to %d samples", size, maxChats)
	}
	end := int64(0)
	err := s.pieces(lengths, 0, size, func(_ int64, b []byte) error {
		for ; len(b) > 0; b = b[4:] {
			n := int64(binary.LittleEndian.Uint32(b))
			if n < 2 || n-1 > int64(c.context) {
				return s.errorf(lengths, "sample %d has %d tokens, model.context allows 2 to %d", c.Len(), n, c.context+1)
			}
			end += 4 * n
			c.offsets = append(c.offsets, end)
		}
		return nil
	})
	if have := s.manifest.Files[file].Size; err == nil && have != end {
		err = s.errorf(file, "it has %d bytes, but its samples need %d", have, end)
	}
	return c, err
}

func (c *chats) Len() int { return len(c.offsets) - 1 }

// Length implements Uneven.
func (c *chats) Length(i int) int { return int(c.offsets[i+1]-c.offsets[i])/4 - 1 }

// Spec describes a padded sample.
func (c *chats) Spec() model.Spec { return model.Spec{Tokens: c.context, Labels: c.context} }

// Read fills Tokens and Labels, both (N, context), and Lengths. A sample's last token is only a label.
func (c *chats) Read(indices []int, b *model.Batch) error {
	b.N, b.Floats, b.Lengths = len(indices), b.Floats[:0], b.Lengths[:0]
	b.Tokens = resize(b.Tokens, len(indices)*c.context)
	b.Labels = resize(b.Labels, len(indices)*c.context)
	for k := range b.Tokens {
		b.Tokens[k], b.Labels[k] = 0, -1
	}
	for n, i := range indices {
		tokens, err := c.sample(i)
		if err != nil {
			return err
		}
		for k, next := range tokens[1:] {
			b.Tokens[n*c.context+k] = int32(tokens[k] &^ Learned)
			if next&Learned != 0 {
				b.Labels[n*c.context+k] = int32(next &^ Learned)
			}
		}
		b.Lengths = append(b.Lengths, int32(len(tokens)-1))
	}
	return nil
}

// sample returns the validated tokens of sample i.
func (c *chats) sample(i int) ([]uint32, error) {
	if i < 0 || i >= c.Len() {
		return nil, c.errorf(c.file, "sample %d was requested, but it has %d", i, c.Len())
	}
	raw := make([]byte, c.offsets[i+1]-c.offsets[i])
	if err := c.read(c.file, c.offsets[i], raw); err != nil {
		return nil, err
	}
	tokens := make([]uint32, len(raw)/4)
	for k := range tokens {
		tokens[k] = binary.LittleEndian.Uint32(raw[4*k:])
		if id := tokens[k] &^ Learned; id >= uint32(c.vocab) {
			return nil, c.errorf(c.file, wrongTokenizer, id, c.vocab-1)
		}
	}
	return tokens, nil
}

const wrongTokenizer = "it has the token %d, model.vocab allows 0 to %d: use the tokenizer that belongs to the model"

// Chunks returns the chunks that hold sample i, or nil if i is out of range.
func (c *chats) Chunks(i int) []int {
	if i < 0 || i >= c.Len() {
		return nil
	}
	return c.manifest.span(nil, c.file, c.offsets[i], c.offsets[i+1]-c.offsets[i])
}

// Check validates all ids.
func (c *chats) Check() error {
	for i := range c.Len() {
		if _, err := c.sample(i); err != nil {
			return err
		}
	}
	return nil
}
