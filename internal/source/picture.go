package source

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	_ "image/gif" // for image.Decode
	_ "image/jpeg"
	_ "image/png"
	"io"
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"

	_ "golang.org/x/image/bmp"
	_ "golang.org/x/image/tiff"
	_ "golang.org/x/image/webp"
)

// maxPixels limits the size of a picture to decode.
const maxPixels = 1 << 28

// pictureName matches the name of a picture's file.
var pictureName = regexp.MustCompile(`(?i)\.(png|jpe?g|jfif|gif|bmp|tiff?|webp|heic|avif)$`)

// A picture may take much memory only if its file is large too. Pictures above largePicture are decoded one at a time.
const largePicture, hugePicture, maxGrowth = 32 << 20, 256 << 20, 100

// A decoder reads pictures. It is safe for concurrent use, except for seen.
type decoder struct {
	size, channels int
	legacy         bool

	large     sync.Mutex
	stretched atomic.Int64 // lossy WebP pictures
	seen      overlap
}

// pixelBytes returns about how much memory a decoded pixel takes.
func pixelBytes(m color.Model) int64 {
	switch m {
	case color.RGBA64Model, color.NRGBA64Model, color.CMYKModel:
		return 8
	case color.GrayModel, color.Gray16Model:
		return 2
	}
	return 4
}

// read crops a picture to its central square and resizes it to (channels, size, size). The channels are red,
// green and blue, or just brightness. It uses only integer arithmetic, so the result is the same on every machine.
func (d *decoder) read(in *input) ([]byte, error) {
	is, err := detect(in)
	switch {
	case err != nil:
		return nil, err
	case in.size == 0:
		return nil, errors.New("it is empty")
	case is.media && !is.picture:
		return nil, fmt.Errorf("it is %s: save it as PNG or JPEG", is.what)
	case !is.picture:
		return nil, errors.New("it is not a picture")
	}
	cfg, _, err := image.DecodeConfig(in.from(0))
	if err != nil {
		return nil, fmt.Errorf("it is damaged or an unsupported variant: save it as PNG or JPEG (%w)", err)
	}
	if cfg.Width < 1 || cfg.Height < 1 || cfg.Width > maxPixels/cfg.Height {
		return nil, fmt.Errorf("it has %d x %d pixels: at most %d are allowed", cfg.Width, cfg.Height, maxPixels)
	}
	need := int64(cfg.Width*cfg.Height) * pixelBytes(cfg.ColorModel)
	if need > max(hugePicture, maxGrowth*in.size) && !d.legacy {
		return nil, fmt.Errorf("it claims %d x %d pixels in only %d bytes: if it isn't damaged, make it smaller",
			cfg.Width, cfg.Height, in.size)
	}
	if need > largePicture {
		d.large.Lock()
		defer d.large.Unlock()
		defer runtime.GC() // or the next one would need as much again
	}
	img, kind, err := image.Decode(in.from(0))
	if err != nil {
		return nil, fmt.Errorf("it is damaged or an unsupported variant: save it as PNG or JPEG (%w)", err)
	}
	if kind == "webp" && !d.legacy && stretch(img) {
		d.stretched.Add(1)
	}
	return orient(resize(img, d.size, d.channels), d.size, d.channels, orientation(in.from(0))), nil
}

// Picture reads one picture in the same way as those of a data set: (channels, size, size).
func Picture(path string, size, channels int) ([]byte, error) {
	in, err := openInput(path)
	if err != nil {
		return nil, err
	}
	defer in.File.Close()
	pixels, err := (&decoder{size: size, channels: channels}).read(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return pixels, nil
}

// stretch widens the colors of a lossy WebP picture, and reports whether it is one. Its brightness runs from 16 to 235,
// and its color from 16 to 240, but Go converts it like a JPEG, where both run from 0 to 255.
func stretch(img image.Image) bool {
	planes, ok := img.(*image.YCbCr)
	if withAlpha, has := img.(*image.NYCbCrA); has {
		planes = &withAlpha.YCbCr
	} else if !ok {
		return false
	}
	widen := func(plane []byte, from, span, to int) {
		for i, v := range plane {
			plane[i] = byte(min(max((2*((int(v)-from)*255+to*span)+span)/(2*span), 0), 255))
		}
	}
	widen(planes.Y, 16, 219, 0)
	widen(planes.Cb, 128, 224, 128)
	widen(planes.Cr, 128, 224, 128)
	return true
}

// resize resizes the central square of img, on a white background, to (channels, size, size). Each output pixel is the
// mean of the input pixels that it covers, weighted by area.
func resize(img image.Image, size, channels int) []byte {
	b := img.Bounds()
	side := min(b.Dx(), b.Dy())
	corner := b.Min.Add(image.Pt((b.Dx()-side)/2, (b.Dy()-side)/2))
	line := image.NewRGBA(image.Rect(0, 0, side, 1))
	all := uint64(side) * uint64(side)
	out := make([]byte, channels*size*size)
	sums, row := make([][3]uint64, size), make([][3]uint64, size)
	for y := range size {
		clear(sums)
		cover(y, side, size, func(from int, down uint64) {
			draw.Draw(line, line.Rect, image.White, image.Point{}, draw.Src)
			draw.Draw(line, line.Rect, img, corner.Add(image.Pt(0, from)), draw.Over)
			sumRow(line.Pix, side, row)
			for x := range row {
				for c := range 3 {
					sums[x][c] += down * row[x][c]
				}
			}
		})
		for x, sum := range sums {
			if channels == 1 { // the same weights as color.GrayModel
				sum[0] = (19595*sum[0] + 38470*sum[1] + 7471*sum[2] + 1<<15) >> 16
			}
			for c := range channels {
				out[(c*size+y)*size+x] = byte((sum[c] + all/2) / all)
			}
		}
	}
	return out
}

// cover calls f for each input pixel that overlaps output pixel i, when a row of side pixels is resized to size pixels.
// f also gets the length of the overlap, on a scale where input pixels have length `size` and output pixels `side`.
func cover(i, side, size int, f func(place int, units uint64)) {
	lo, hi := i*side, (i+1)*side
	for p := lo / size; p*size < hi; p++ {
		f(p, uint64(min(hi, (p+1)*size)-max(lo, p*size)))
	}
}

// sumRow reduces a row of side pixels to len(out) weighted sums.
func sumRow(pixels []byte, side int, out [][3]uint64) {
	for x := range out {
		var sum [3]uint64
		cover(x, side, len(out), func(from int, units uint64) {
			for c, p := range pixels[4*from : 4*from+3] {
				sum[c] += units * uint64(p)
			}
		})
		out[x] = sum
	}
}

// orient applies an Exif orientation, from 1 to 8, to pixels of shape (channels, size, size).
func orient(pixels []byte, size, channels, how int) []byte {
	if how < 2 || how > 8 {
		return pixels
	}
	out, last := make([]byte, len(pixels)), size-1
	for y := range size {
		for x := range size {
			fromX, fromY := x, y
			if how >= 5 {
				fromX, fromY = y, x
			}
			if how == 2 || how == 3 || how == 7 || how == 8 {
				fromX = last - fromX
			}
			if how == 3 || how == 4 || how == 6 || how == 7 {
				fromY = last - fromY
			}
			for c := range channels {
				out[(c*size+y)*size+x] = pixels[(c*size+fromY)*size+fromX]
			}
		}
	}
	return out
}

// orientation returns a JPEG's Exif orientation (tag 0x0112), or 1 for upright if it has none.
func orientation(r io.Reader) int {
	head := make([]byte, headSize)
	n, _ := io.ReadFull(r, head)
	head = head[:n]
	if !bytes.HasPrefix(head, []byte("\xff\xd8")) {
		return 1
	}
	for head = head[2:]; len(head) >= 4 && head[0] == 0xff && head[1] != 0xda; {
		size := int(binary.BigEndian.Uint16(head[2:])) + 2
		if size > len(head) {
			break
		}
		if exif, ok := bytes.CutPrefix(head[4:max(4, size)], []byte("Exif\x00\x00")); ok && head[1] == 0xe1 {
			return exifOrientation(exif)
		}
		head = head[size:]
	}
	return 1
}

// exifOrientation finds the orientation in Exif data, which has the layout of a TIFF file.
func exifOrientation(b []byte) int {
	if len(b) < 8 {
		return 1
	}
	order := binary.ByteOrder(binary.LittleEndian)
	if b[0] == 'M' {
		order = binary.BigEndian
	}
	at := int64(order.Uint32(b[4:]))
	if at+2 > int64(len(b)) {
		return 1
	}
	count := int(order.Uint16(b[at:]))
	for tags := b[at+2:]; count > 0 && len(tags) >= 12; count, tags = count-1, tags[12:] {
		if order.Uint16(tags) == 0x0112 {
			return int(order.Uint16(tags[8:]))
		}
	}
	return 1
}
