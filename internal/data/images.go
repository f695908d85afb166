package data

import (
	"context"
	"encoding/binary"
	"strings"

	"shoal/model"
)

// images reads samples from two idx files: images with one byte per value, and their labels. The "mnist" kind has one
// channel and 1-byte labels. The "images" kind stores one channel after the other and has 4-byte labels.
type images struct {
	*store
	pictures, labels int // file indices
	form             [2]idxForm
	width, channels  int // images are square
	classes          int
	first, count     int // the range of images to use
}

// openImages returns the training and held-out images. If an "mnist" set has no held-out files, its last tenth is held
// out.
func openImages(s *store, shape Shape) (train, held Samples, err error) {
	a, err := newImages(s, 0, 1, shape)
	if err != nil {
		return nil, nil, err
	}
	if a.count == 0 {
		return nil, nil, s.errorf(0, "byte 4: it has no images")
	}
	b := *a
	if n := len(s.manifest.Files); n > 3 {
		other, err := newImages(s, n-2, n-1, shape)
		if err != nil {
			return nil, nil, err
		}
		b = *other
	}
	switch own := s.manifest.Kind == "images"; {
	case shape.All:
		return a, &b, nil
	case b.pictures == a.pictures && own: // sorted by class, so the last tenth would be biased
		b.count = 0
	case b.pictures == a.pictures:
		a.count = int(nineTenths(int64(b.count)))
		b.first, b.count = a.count, b.count-a.count
	}
	if b.count = min(b.count, shape.Eval); b.count == 0 {
		return a, nil, nil
	}
	return a, &b, nil
}

// Classes returns the class names of an "images" data set, or nil for other kinds.
func Classes(ctx context.Context, m *Manifest, src ChunkSource) ([]string, error) {
	if m.Kind != "images" {
		return nil, nil
	}
	const file = 2
	names := make([]byte, min(m.Files[file].Size, 1<<24))
	if err := (&store{ctx: ctx, manifest: m, src: src}).read(file, 0, names); err != nil {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(names), "\n"), "\n"), nil
}

func newImages(s *store, pictures, labels int, shape Shape) (*images, error) {
	m := &images{store: s, pictures: pictures, labels: labels, width: shape.Image, channels: 1, classes: shape.Classes,
		form: [2]idxForm{{idxBytes, 3}, {idxBytes, 1}}}
	if s.manifest.Kind == "images" {
		m.channels, m.form = shape.Channels, [2]idxForm{{idxBytes, 4}, {idxInts, 1}}
	}
	dims, err := s.header(pictures, m.form[0])
	if err != nil {
		return nil, err
	}
	last := len(dims) - 1
	if dims[last-1] != shape.Image || dims[last] != shape.Image {
		return nil, s.errorf(pictures, "byte %d: its images have %d x %d pixels, model.image is %d",
			4*last, dims[last-1], dims[last], shape.Image)
	}
	if last == 3 && dims[1] != shape.Channels {
		return nil, s.errorf(pictures, "byte 8: its images have %d values per pixel, model.channels is %d",
			dims[1], shape.Channels)
	}
	of, err := s.header(labels, m.form[1])
	if err != nil {
		return nil, err
	}
	if of[0] != dims[0] {
		return nil, s.errorf(labels, "byte 4: it has %d labels, for %d images in %s",
			of[0], dims[0], s.manifest.Files[pictures].Name)
	}
	m.count = dims[0]
	return m, nil
}

// header returns the shape of an idx file.
func (s *store) header(file int, form idxForm) ([]int, error) {
	size := s.manifest.Files[file].Size
	header := make([]byte, min(size, int64(idxHeader(form.dims))))
	if err := s.read(file, 0, header); err != nil {
		return nil, err
	}
	shape, err := parseIdx(header, size, form)
	if err != nil {
		return nil, s.errorf(file, "%w", err)
	}
	return shape, nil
}

func (m *images) Len() int { return m.count }

// Spec describes a sample: one image (channels, width, width) and its label.
func (m *images) Spec() model.Spec {
	return model.Spec{Floats: m.channels * m.width * m.width, Labels: 1}
}

// picture returns the position of image i in its file.
func (m *images) picture(i int) (offset, size int64) {
	size = int64(m.Spec().Floats)
	return int64(idxHeader(m.form[0].dims)) + int64(m.first+i)*size, size
}

// label returns the position of label i in its file.
func (m *images) label(i int) (offset, size int64) {
	size = m.form[1].size()
	return int64(idxHeader(1)) + int64(m.first+i)*size, size
}

// Read fills Floats (N, channels, width, width), normalised like digits, and Labels (N).
func (m *images) Read(indices []int, b *model.Batch) error {
	size := m.Spec().Floats
	b.N, b.Tokens = len(indices), b.Tokens[:0]
	b.Floats = resize(b.Floats, len(indices)*size)
	b.Labels = resize(b.Labels, len(indices))
	pixels, label := make([]byte, size), make([]byte, m.form[1].size())
	for n, i := range indices {
		if i < 0 || i >= m.count {
			return m.errorf(m.pictures, "image %d was requested, but it has %d", i, m.count)
		}
		at, _ := m.picture(i)
		if err := m.read(m.pictures, at, pixels); err != nil {
			return err
		}
		at, _ = m.label(i)
		if err := m.read(m.labels, at, label); err != nil {
			return err
		}
		class, err := m.class(at, label)
		if err != nil {
			return err
		}
		out := b.Floats[n*size : (n+1)*size]
		for k, p := range pixels {
			out[k] = normal(int64(p) * white / 255)
		}
		b.Labels[n] = class
	}
	return nil
}

// Check validates all labels.
func (m *images) Check() error {
	first, size := m.label(0)
	return m.pieces(m.labels, first, first+int64(m.count)*size, func(offset int64, b []byte) error {
		for k := 0; k < len(b); k += int(size) {
			if _, err := m.class(offset+int64(k), b[k:k+int(size)]); err != nil {
				return err
			}
		}
		return nil
	})
}

// class decodes and validates the label in b. offset is its position in the file, for errors.
func (m *images) class(offset int64, b []byte) (int32, error) {
	label := uint32(b[0])
	if len(b) == 4 {
		label = binary.BigEndian.Uint32(b)
	}
	if int64(label) < int64(m.classes) {
		return int32(label), nil
	}
	return 0, m.errorf(m.labels, "byte %d: the label of image %d is %d, model.classes allows 0 to %d", offset,
		(offset-int64(idxHeader(1)))/m.form[1].size(), label, m.classes-1)
}
