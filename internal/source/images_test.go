package source

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"image"
	"image/color"
	"image/color/palette"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"

	"shoal/internal/data"
	"shoal/model"
)

// drawn returns a picture with a different colour in each pixel.
func drawn(width, height int) *image.NRGBA {
	img := image.NewNRGBA(image.Rect(0, 0, width, height))
	for y := range height {
		for x := range width {
			img.SetNRGBA(x, y, color.NRGBA{uint8(x * 17), uint8(y * 13), uint8(x*y*7 + 31), 255})
		}
	}
	return img
}

func picturePNG(t testing.TB, width, height int) string { return encodePNG(t, drawn(width, height)) }

func encodePNG(t testing.TB, img image.Image) string {
	t.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func read(t testing.TB, file string, size, channels int) ([]byte, error) {
	t.Helper()
	d := decoder{size: size, channels: channels}
	return d.read(&input{data.Part{Path: "file", Bytes: []byte(file)}, int64(len(file))})
}

// Decoded pictures are the same on every processor and with every Go release.
func TestPicturesGolden(t *testing.T) {
	var photo bytes.Buffer
	if err := jpeg.Encode(&photo, drawn(50, 37), &jpeg.Options{Quality: 80}); err != nil {
		t.Fatal(err)
	}
	grey := image.NewGray16(image.Rect(0, 0, 9, 9))
	for i := range grey.Pix {
		grey.Pix[i] = uint8(i * 5)
	}
	for _, c := range []struct {
		name, file     string
		size, channels int
		want           string
	}{
		{"PNG in colour", picturePNG(t, 50, 37), 16, 3, "dc66c1feb2fb97f0"},
		{"PNG in grey", encodePNG(t, grey), 4, 1, "efecd280d8ac331a"},
		{"JPEG in colour", photo.String(), 16, 3, "b499048eee75d739"},
		{"JPEG as grey", photo.String(), 8, 1, "554af2257c0f463b"},
	} {
		b, err := read(t, c.file, c.size, c.channels)
		sum := sha256.Sum256(b)
		if got := hex.EncodeToString(sum[:8]); err != nil || got != c.want || len(b) != c.channels*c.size*c.size {
			t.Errorf("%s: %d bytes with hash %s, %v, want %s", c.name, len(b), got, err, c.want)
		}
	}
}

func TestPictures(t *testing.T) {
	// A picture of the right size keeps its pixels, one channel after the other.
	b, err := read(t, picturePNG(t, 3, 3), 3, 3)
	if want := []byte{
		0, 17, 34, 0, 17, 34, 0, 17, 34,
		0, 0, 0, 13, 13, 13, 26, 26, 26,
		31, 31, 31, 31, 38, 45, 31, 45, 59,
	}; err != nil || !slices.Equal(b, want) {
		t.Errorf("3 x 3: %v, %v, want %v", b, err, want)
	}
	grey := func(width, height int, pixels ...uint8) string {
		return encodePNG(t, &image.Gray{Pix: pixels, Stride: width, Rect: image.Rect(0, 0, width, height)})
	}
	clear := encodePNG(t, &image.NRGBA{Pix: []byte{0, 0, 0, 0, 0, 0, 0, 255, 0, 0, 0, 128, 255, 0, 0, 0}, Stride: 8,
		Rect: image.Rect(0, 0, 2, 2)})
	for _, c := range []struct {
		name, file string
		size       int
		want       []byte
	}{
		{"smaller", grey(4, 4, 0, 2, 10, 20, 4, 6, 30, 40, 9, 9, 7, 7, 9, 9, 7, 7), 2, []byte{3, 25, 9, 7}},
		{"by parts of pixels", grey(3, 3, 0, 90, 0, 0, 90, 0, 0, 90, 0), 2, []byte{30, 30, 30, 30}},
		{"larger", grey(2, 2, 0, 100, 50, 150), 4,
			[]byte{0, 0, 100, 100, 0, 0, 100, 100, 50, 50, 150, 150, 50, 50, 150, 150}},
		{"wide: its middle", grey(4, 2, 1, 2, 3, 4, 5, 6, 7, 8), 2, []byte{2, 3, 6, 7}},
		{"transparent: white", clear, 2, []byte{255, 0, 127, 255}},
	} {
		if got, err := read(t, c.file, c.size, 1); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, %v, want %v", c.name, got, err, c.want)
		}
	}
	for _, c := range []struct{ name, file, want string }{
		{"empty", "", "it is empty"},
		{"a text", prose, "it is not a picture"},
		{"PPM", "P6\n# by hand\n1 1\n255\n\x00\x01\x02", "it is a PPM picture: save it as PNG or JPEG"},
		{"cut", picturePNG(t, 9, 9)[:60], "it is damaged"},
		{"huge", "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\xff\xff\xff\x00\xff\xff\xff\x08\x00\x00\x00\x00\x83\x3c\xf1\x0f",
			"16777215 x 16777215 pixels"},
	} {
		if _, err := read(t, c.file, 4, 1); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error is %v, want one with %q", c.name, err, c.want)
		}
	}
}

// A picture decodes to the same pixels from every lossless format.
func TestPictureForms(t *testing.T) {
	img := image.NewPaletted(image.Rect(0, 0, 12, 10), palette.WebSafe)
	for i := range img.Pix {
		img.Pix[i] = uint8(i * 7 % 216)
	}
	want, err := read(t, encodePNG(t, img), 5, 3)
	if err != nil {
		t.Fatal(err)
	}
	for name, encode := range map[string]func(w io.Writer) error{
		"BMP":  func(w io.Writer) error { return bmp.Encode(w, img) },
		"GIF":  func(w io.Writer) error { return gif.Encode(w, img, nil) },
		"TIFF": func(w io.Writer) error { return tiff.Encode(w, img, &tiff.Options{Compression: tiff.Deflate}) },
	} {
		var b bytes.Buffer
		if err := encode(&b); err != nil {
			t.Fatal(err)
		}
		if got, err := read(t, b.String(), 5, 3); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", name, got, err, want)
		}
		folder := put(t, map[string]string{"a/1": b.String(), "a/2": b.String(), "b/1": b.String()})
		if kind, err := Guess([]string{folder}); kind != "images" {
			t.Errorf("folders of %s are detected as %q, %v", name, kind, err)
		}
	}
	webp := unbase64(t, "UklGRhoAAABXRUJQVlA4TA0AAAAvAAAAEAcQERGIiP4HAA==") // one transparent pixel
	if got, err := read(t, webp, 1, 1); err != nil || got[0] != 255 {
		t.Errorf("WebP: %v, %v", got, err)
	}
}

// Unsupported pictures are never mistaken for text or tokens.
func TestForeignPictures(t *testing.T) {
	pixels := strings.Repeat("\x05\x80 \xf0", 100) // 10 x 10 of 32 bits
	for name, file := range map[string]string{
		"a PPM":       "P6\n10 10\n255\n" + pixels[:300],
		"a TGA":       "\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x0a\x00\x0a\x00\x20\x08" + pixels,
		"an ICO":      "\x00\x00\x01\x00\x01\x00\x0a\x0a\x00\x00\x01\x00\x20\x00\x90\x01\x00\x00\x16\x00\x00\x00" + pixels,
		"a JPEG 2000": "\x00\x00\x00\x0cjP  \r\n\x87\n\x00\x00\x00\x14ftypjp2 " + pixels,
	} {
		folder := put(t, map[string]string{"a/1": file, "a/2": file, "b/1": file})
		if kind, err := Guess([]string{folder}); kind != "images" {
			t.Errorf("folders of %s picture are detected as %q, %v", name, kind, err)
		}
		_, _, err := contents(t, Files{Kind: "images", Paths: []string{folder}, Image: 4, Channels: 1, Classes: 2})
		if want := "it is " + name + " picture: save it as PNG or JPEG"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("folders of %s picture: %v, want %q", name, err, want)
		}
		_, _, err = contents(t, Files{Kind: "text", Paths: []string{filepath.Join(folder, "a", "1")}})
		if want := "it is " + name + " picture: give the text or tokens"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s picture as a text: %v, want %q", name, err, want)
		}
	}
}

// A photograph is rotated according to its Exif orientation.
func TestTurnedPictures(t *testing.T) {
	upright := []byte{1, 2, 3, 4}
	for how, held := range map[int][]byte{ // as stored in the file
		0: {1, 2, 3, 4}, 1: {1, 2, 3, 4}, 2: {2, 1, 4, 3}, 3: {4, 3, 2, 1}, 4: {3, 4, 1, 2}, 5: {1, 3, 2, 4},
		6: {2, 4, 1, 3}, 7: {4, 2, 3, 1}, 8: {3, 1, 4, 2}, 9: {1, 2, 3, 4},
	} {
		if got := orient(held, 2, 1, how); !slices.Equal(got, upright) {
			t.Errorf("orientation %d: %v, want %v", how, got, upright)
		}
	}
	for name, tag := range map[string]string{
		"little endian": "II*\x00\x08\x00\x00\x00\x02\x00" +
			"\x00\x01\x03\x00\x01\x00\x00\x00\x09\x00\x00\x00" +
			"\x12\x01\x03\x00\x01\x00\x00\x00\x06\x00\x00\x00",
		"big endian": "MM\x00*\x00\x00\x00\x08\x00\x01" + "\x01\x12\x00\x03\x00\x00\x00\x01\x00\x06\x00\x00",
	} {
		exif := "Exif\x00\x00" + tag
		file := "\xff\xd8\xff\xe0\x00\x04ab\xff\xe1\x00" + string(rune(len(exif)+2)) + exif + "\xff\xda"
		if got := orientation(strings.NewReader(file)); got != 6 {
			t.Errorf("%s: orientation %d, want 6", name, got)
		}
	}
}

func TestImages(t *testing.T) {
	files := map[string]string{"cat/readme.txt": "x", "dog/broken.png": picturePNG(t, 5, 5)[:50]}
	for i := range 20 {
		files[fmt.Sprintf("cat/%02d.png", i)] = picturePNG(t, 5+i, 6)
		files[fmt.Sprintf("dog/%02d.png", i)] = picturePNG(t, 6, 5+i)
	}
	folder := put(t, files)
	f := Files{Kind: "images", Paths: []string{folder}, Image: 4, Channels: 3, Classes: 2}
	s, err := Open(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	train, held, err := data.Open(t.Context(), s.Manifest(), s, data.Shape{Image: 4, Channels: 3, Classes: 2, Eval: 100})
	if err != nil {
		t.Fatal(err)
	}
	if train.Len() != 36 || held.Len() != 4 || train.Spec().Floats != 48 {
		t.Errorf("%d and %d samples of %+v", train.Len(), held.Len(), train.Spec())
	}
	for _, set := range []data.Samples{train, held} {
		if err := set.Check(); err != nil {
			t.Error(err)
		}
	}
	var b model.Batch
	if err := train.Read([]int{0, 17, 18, 35}, &b); err != nil || !slices.Equal(b.Labels, []int32{0, 0, 1, 1}) {
		t.Errorf("labels %v, %v", b.Labels, err)
	}
	if notes := strings.Join(s.Notes, "; "); !strings.Contains(notes, "cat/readme.txt: it is not a picture") ||
		!strings.Contains(notes, "dog/broken.png: it is damaged") {
		t.Errorf("notes are %q", notes)
	}
	if fit, err := Fit(t.Context(), "images", []string{folder}); err != nil ||
		!maps.Equal(fit, map[string]int{"model.image": 6, "model.channels": 3, "model.classes": 2}) {
		t.Errorf("a model for them is %+v, %v", fit, err)
	}
	f.Classes = 1
	if _, err := Open(t.Context(), f); err == nil ||
		!strings.Contains(err.Error(), "has 2 classes, but model.classes is 1") {
		t.Errorf("too many classes: %v", err)
	}
}

func TestAlbums(t *testing.T) {
	p := picturePNG(t, 4, 4)
	for _, c := range []struct {
		name    string
		files   map[string]string
		classes string
		train   int
		held    int
		want    string // error
	}{
		{"parts", map[string]string{"train/a/1": p, "train/b/1": p, "train/b/2": p, "val/a/1": p, "test/a/1": p},
			"a b", 3, 1, ""},
		{"train and test", map[string]string{"train/a/1": p, "train/b/1": p, "test/b/1": p}, "a b", 2, 1, ""},
		{"a test without classes", map[string]string{"train/a/1": p, "train/b/1": p, "test/1": p}, "a b", 2, 0, ""},
		{"in the archive's folder", map[string]string{"pets/a/1": p, "pets/b/x/1": p, "readme": "x"}, "a b", 2, 0, ""},
		{"a class that is only held out", map[string]string{"train/a/1": p, "val/b/1": p}, "", 0, 0,
			"the training data has no such class"},
		{"no folders", map[string]string{"1.png": p}, "", 0, 0, "has no folders: put the pictures of each class in a folder"},
	} {
		a, err := openImageFolder(t.Context(), put(t, c.files), false)
		if c.want != "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: error is %v, want one with %q", c.name, err, c.want)
			}
			continue
		}
		if err != nil || strings.Join(a.classes, " ") != c.classes || len(a.train) != c.train || len(a.held) != c.held {
			t.Errorf("%s: %+v, %v", c.name, a, err)
		}
	}
	bad := put(t, map[string]string{"a/1": p, "a/2": "P1\n2 1\n0 1\n", "b/1": p})
	files := Files{Kind: "images", Paths: []string{bad}, Image: 4, Channels: 1, Classes: 2}
	if _, _, err := contents(t, files); err == nil ||
		!strings.Contains(err.Error(), "1 of 3 files in") ||
		!strings.Contains(err.Error(), filepath.Join("a", "2")+": it is a PPM picture: save it as PNG or JPEG") {
		t.Errorf("pictures that can't be read: %v", err)
	}
}

func FuzzPictures(f *testing.F) {
	f.Add([]byte(picturePNG(f, 5, 3)))
	f.Add([]byte("\xff\xd8\xff\xe1\x00\x10Exif\x00\x00II*\x00\x08\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		orientation(bytes.NewReader(b))
		if cfg, _, err := image.DecodeConfig(bytes.NewReader(b)); err == nil && cfg.Width*cfg.Height > 1<<16 {
			return // slow
		}
		if out, err := read(t, string(b), 3, 3); err == nil && len(out) != 27 {
			t.Fatalf("%d bytes", len(out))
		}
	})
}
