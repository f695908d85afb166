package source

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"

	"github.com/x448/float16"
)

// An array describes the layout of the numbers in a file.
type array struct {
	first  int64 // byte offset of the first number
	count  int64
	size   int // bytes per number
	order  binary.ByteOrder
	signed bool
}

// plain reports whether the array needs no conversion: little-endian ids of width bits, without a header.
func (a array) plain(width int) bool {
	return a.first == 0 && a.size*8 == width && a.order == binary.LittleEndian
}

// openTokens joins the token files at paths into one file of little-endian ids of width bits. A single file that
// already has this layout is used as it is.
func openTokens(ctx context.Context, paths []string, width, vocab int, legacy bool) (*input, error) {
	var s *spool
	for _, path := range paths {
		in, a, err := openArray(ctx, path, width, vocab, legacy)
		if err == nil && len(paths) == 1 && a.plain(width) {
			return in, nil
		}
		if s == nil {
			s = newSpool(ctx)
		}
		if err == nil {
			if err = a.write(s, in, width); err != nil {
				err = in.errorf("%w", err)
			}
			in.Close()
		}
		if err != nil {
			s.discard()
			return nil, err
		}
	}
	return s.input(paths[0]), nil
}

// openArray opens a file of token ids and returns its layout. Without a header, it guesses the layout from the
// positions of zero bytes.
func openArray(ctx context.Context, path string, width, vocab int, legacy bool) (in *input, a array, err error) {
	if width == 8 { // any file can be read as bytes
		if in, err = openInput(path); err == nil {
			a = array{count: in.size, size: 1, order: binary.LittleEndian}
		}
		return in, a, err
	}
	in, is, err := open(ctx, path)
	if err != nil {
		return nil, a, err
	}
	switch {
	case is.plain && in.size > 0, is.hasBOM:
		err = errors.New("it is text, not token ids: give it as text:FILE, or data.source: text in the run file")
	case is.array:
		a, err = npyHeader(in)
	case is.what != "" && !is.weak:
		err = fmt.Errorf("it is %s: write token ids with numpy.save, or as bare numbers of %d bits", is.what, width)
	default:
		var ok bool
		if a, ok = llmcHeader(in); ok {
			break
		}
		if bits := floatBits([]byte(in.head())); bits > 0 && !legacy {
			err = fmt.Errorf("it holds float%d numbers, but token ids are whole numbers: save them with astype(numpy.uint16)",
				bits)
		} else {
			a, err = guessLayout(in, width, vocab)
		}
	}
	if err != nil {
		in.Close()
		return nil, a, in.errorf("%w", err)
	}
	return in, a, nil
}

// write writes the array as ids of width bits, little endian.
func (a array) write(w io.Writer, in *input, width int) error {
	to := make([]byte, 0, 1<<16)
	return a.each(in, func(i int64, id uint64) error {
		if id>>width != 0 {
			if width == 16 && id>>32 == 0 {
				return fmt.Errorf("the id of token %d is %d, which does not fit in 16 bits: set data.width to 32", i, id)
			}
			return fmt.Errorf("the id of token %d is %d, which does not fit in %d bits", i, id, width)
		}
		switch width {
		case 8:
			to = append(to, byte(id))
		case 16:
			to = binary.LittleEndian.AppendUint16(to, uint16(id))
		default:
			to = binary.LittleEndian.AppendUint32(to, uint32(id))
		}
		if len(to) < cap(to) && i < a.count-1 {
			return nil
		}
		_, err := w.Write(to)
		to = to[:0]
		return err
	})
}

// each calls f with every id.
func (a array) each(in *input, f func(i int64, id uint64) error) error {
	if rest := (in.size - a.first) % int64(a.size); rest != 0 {
		return fmt.Errorf("byte %d: it is cut short, %d bytes are left over", in.size-rest, rest)
	}
	buf, unused := make([]byte, 1<<16), 64-8*a.size
	for i, offset := int64(0), a.first; i < a.count; {
		b := buf[:min(int64(len(buf)), (a.count-i)*int64(a.size))]
		if n, err := in.ReadAt(b, offset); n < len(b) {
			return fmt.Errorf("it ends after %d of %d tokens: %w", i+int64(n/a.size), a.count, err)
		}
		for offset += int64(len(b)); len(b) > 0; i, b = i+1, b[a.size:] {
			id := a.number(b)
			if a.signed && int64(id<<unused) < 0 {
				return fmt.Errorf("token %d is %d: ids begin at 0", i, int64(id<<unused)>>unused)
			}
			if err := f(i, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a array) number(b []byte) uint64 {
	switch a.size {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(a.order.Uint16(b))
	case 4:
		return uint64(a.order.Uint32(b))
	}
	return a.order.Uint64(b)
}

var (
	npyType  = regexp.MustCompile(`'descr': *'([<>|=])([a-zA-Z])([0-9]+)'`)
	npyShape = regexp.MustCompile(`'shape': *\(([0-9, ]*)\)`)
	npyOrder = regexp.MustCompile(`'fortran_order': *True`)
	digits   = regexp.MustCompile(`[0-9]+`)
)

// npyHeader parses the header of a .npy file (numpy.lib.format): a signature, the version, the header's length, and a
// Python dictionary.
func npyHeader(in *input) (a array, err error) {
	head := make([]byte, min(in.size, 1<<16))
	if _, err := in.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return a, err
	}
	bad := errors.New("its NumPy header is damaged")
	if len(head) < 12 {
		return a, bad
	}
	begin, length := int64(10), int64(binary.LittleEndian.Uint16(head[8:]))
	if head[6] > 1 {
		begin, length = 12, int64(binary.LittleEndian.Uint32(head[8:]))
	}
	a.first = begin + length
	if a.first > int64(len(head)) {
		return a, bad
	}
	text := head[begin:a.first]
	kind, shape := npyType.FindSubmatch(text), npyShape.FindSubmatch(text)
	if kind == nil || shape == nil {
		return a, errors.New("it is a NumPy array of non-numeric values: save token ids as numpy.array(ids, numpy.uint16)")
	}
	a.size, _ = strconv.Atoi(string(kind[3]))
	if t := kind[2][0]; t != 'u' && t != 'i' || a.size != 1 && a.size != 2 && a.size != 4 && a.size != 8 {
		return a, fmt.Errorf("it is a NumPy array of type %s%s, but token ids are whole numbers: "+
			"save them with astype(numpy.uint16)", kind[2], kind[3])
	}
	a.signed, a.order = kind[2][0] == 'i', binary.ByteOrder(binary.LittleEndian)
	if kind[1][0] == '>' {
		a.order = binary.BigEndian
	}
	a.count = 1
	dims := digits.FindAll(shape[1], -1)
	for _, d := range dims {
		n, err := strconv.ParseInt(string(d), 10, 64)
		if err != nil || n > 0 && a.count > in.size/n {
			return a, fmt.Errorf("its header promises more than its %d bytes: it is cut short", in.size)
		}
		a.count *= n
	}
	if len(dims) > 1 && npyOrder.Match(text) {
		return a, errors.New("its rows are stored by columns: save it with numpy.ascontiguousarray")
	}
	if whole := a.first + a.count*int64(a.size); whole != in.size {
		return a, fmt.Errorf("its header promises %d bytes in all, but it has %d", whole, in.size)
	}
	return a, nil
}

// llmcHeader parses the header of an llm.c token file: 256 32-bit numbers. The first is a date that serves as the
// signature, and the third is the number of tokens.
func llmcHeader(in *input) (a array, ok bool) {
	const size = 1024
	var head [size]byte
	if n, _ := in.ReadAt(head[:], 0); n < size {
		return a, false
	}
	if !llmcDate(head[:]) {
		return a, false
	}
	a = array{first: size, count: int64(binary.LittleEndian.Uint32(head[8:])), order: binary.LittleEndian}
	for _, a.size = range []int{2, 4} {
		if a.first+a.count*int64(a.size) == in.size {
			return a, true
		}
	}
	return a, false
}

// llmcDate reports whether head starts with one of llm.c's signatures.
func llmcDate(head []byte) bool {
	if len(head) < 4 {
		return false
	}
	date := binary.LittleEndian.Uint32(head)
	return date == 20240520 || date == 20240801
}

// floatBits returns the width of the numbers in head if they are floats with the values of ids, or else 0. As a float,
// a small integer is a tiny fraction, so real ids never pass for these.
func floatBits(head []byte) int {
	const enough = 8 // different numbers
	for _, size := range []int{8, 4, 2} {
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			seen := map[float64]bool{}
			for b := range slices.Chunk(head[:len(head)/size*size], size) {
				bits := array{size: size, order: order}.number(b)
				f := math.Float64frombits(bits)
				if size == 4 {
					f = float64(math.Float32frombits(uint32(bits)))
				} else if size == 2 {
					f = float64(float16.Frombits(uint16(bits)).Float32())
				}
				if !(f >= 0 && f < 1<<24 && f == math.Trunc(f)) {
					seen = nil
					break
				}
				seen[f] = true
			}
			// Ids from 25,600 to 31,743 are whole numbers as float16 too, but a text has others.
			if len(seen) >= enough {
				return 8 * size
			}
		}
	}
	return 0
}

// guessLayout returns the layout of a file of ids without a header. It assumes little-endian ids of width bits unless
// the data shows otherwise. vocab is 0 if unknown.
func guessLayout(in *input, width, vocab int) (a array, err error) {
	const enough, sample = 256, 1 << 20 // bytes
	usual := array{count: in.size / int64(width/8), size: width / 8, order: binary.LittleEndian}
	if in.size < enough {
		return usual, nil
	}
	for _, size := range []int64{min(sample, in.size), in.size} { // confirm an unusual layout on the whole file
		var s survey
		if err := s.read(io.NewSectionReader(in, 0, size)); err != nil {
			return usual, err
		}
		if a = s.layout(in.size, usual, vocab); a == usual {
			break
		}
	}
	return a, nil
}

// layout guesses the layout of a file of size bytes. It first checks which of eight byte positions are always zero. If
// that is inconclusive, it looks for the only layout in which all ids fit the vocabulary.
func (s *survey) layout(size int64, usual array, vocab int) array {
	as := func(width int, order binary.ByteOrder) array {
		return array{count: size / int64(width), size: width, order: order, signed: width == 8}
	}
	some := func(places ...int) bool {
		return slices.ContainsFunc(places, func(p int) bool { return s.largest[p] > 0 })
	}
	const tiny = 16 // bounds the upper 16 bits of an id, for vocabularies up to a million
	switch narrow, fours, eights := usual.size == 2, size%4 == 0, size%8 == 0; {
	case !some(0, 1, 2, 3, 4, 5, 6, 7):
		return usual
	case eights && !some(4, 5, 6, 7):
		return as(8, binary.LittleEndian)
	case eights && !some(0, 1, 2, 3):
		return as(8, binary.BigEndian)
	case fours && !some(3, 7) && s.largest[2] < tiny && s.largest[6] < tiny && (some(1, 5) || !some(2, 6)):
		return as(4, binary.LittleEndian)
	case fours && !some(0, 1, 4, 5), fours && !narrow && !some(0, 4) && some(2, 6):
		return as(4, binary.BigEndian)
	case !narrow && !some(1, 3, 5, 7) && some(2, 6):
		return as(2, binary.LittleEndian)
	case !some(0, 2, 4, 6):
		return as(2, binary.BigEndian)
	case vocab == 0 && narrow && s.small[0] > s.looked*6/10 && s.small[1] < s.looked*3/10: // most ids are small
		return as(2, binary.BigEndian)
	}
	var fit []array
	for _, way := range []struct {
		largest uint32
		array   array
	}{
		{s.max16[0], as(2, binary.LittleEndian)}, {s.max16[1], as(2, binary.BigEndian)},
		{s.max32[0], as(4, binary.LittleEndian)}, {s.max32[1], as(4, binary.BigEndian)},
	} {
		if int64(way.largest) < int64(vocab) && size%int64(way.array.size) == 0 {
			if way.array == usual {
				return usual
			}
			fit = append(fit, way.array)
		}
	}
	if len(fit) == 1 {
		return fit[0]
	}
	return usual // ids that are too large are rejected later
}

// A survey holds the statistics from which a file's layout is guessed.
type survey struct {
	largest      [8]byte   // the largest byte at each offset modulo 8
	max16, max32 [2]uint32 // the largest 16-bit and 32-bit numbers, little and big endian
	small        [2]int    // bytes below 32 at even and odd offsets, in the first block
	looked       int       // bytes examined for each element of small
}

func (s *survey) read(r io.Reader) error {
	buf := make([]byte, 1<<16)
	for {
		n, err := io.ReadFull(r, buf)
		if s.looked == 0 {
			for i, b := range buf[:n] {
				if b < ' ' {
					s.small[i%2]++
				}
			}
			s.looked = n / 2
		}
		for b := buf[:n/8*8]; len(b) > 0; b = b[8:] {
			for i := range s.largest {
				s.largest[i] = max(s.largest[i], b[i])
			}
			for i := 0; i < 8; i += 2 {
				s.max16[0] = max(s.max16[0], uint32(binary.LittleEndian.Uint16(b[i:])))
				s.max16[1] = max(s.max16[1], uint32(binary.BigEndian.Uint16(b[i:])))
			}
			for i := 0; i < 8; i += 4 {
				s.max32[0] = max(s.max32[0], binary.LittleEndian.Uint32(b[i:]))
				s.max32[1] = max(s.max32[1], binary.BigEndian.Uint32(b[i:]))
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
