package source

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
)

func TestClassesOfPictures(t *testing.T) {
	for _, c := range []struct {
		pictures    string // their paths
		table, rows string
		want, told  string // the classes, and the labels of the training and the held-out pictures
	}{
		{"i/1.png i/2.png i/3.png", "labels.csv", "file_name,label\n1.png,red\n2.png,blue\n4.png,red", "blue red [0 1] []",
			"labelled, but not found: 4.png"},
		{"1.png 2.png", "a.csv", "Class;ID\n7;2\n8;1", "7 8 [0 1] []", "the classes come from"},
		{"train/1.png train/2.png test/1.png", "metadata.jsonl", `{"file_name": "train/1.png", "label": 1}` +
			`{"file_name": "train/2.png", "label": 0}{"file_name": "test/1.png", "label": 1}`, "0 1 [0 1] [1]", "come from"},
		{"Training_Set/red/1.png Training_Set/blue/1.png Test_Data/red/1.png", "", "", "blue red [0 1] [1]", "held out"},
		{"TrainSet/a/1.png TrainSet/b/1.png TestSet/b/1.png", "", "", "a b [0 1] [1]", "held out"},
		{"train/train/a/1.png train/train/b/1.png test/test/b/1.png", "", "", "a b [0 1] [1]", ""},
		{"x/1.png x/2.png y/3.png", "a.csv", "file,label\n1.png,a\n2.png,b\n3.png,b", "a b [0 1 1] []", "come from"},
		{"x/1.png y/2.png", "a.csv", "file,label\n1.png,b\n2.png,a", "x y [0 1] []", ""},
		{"x/a/1.png x/b/1.png y/a/1.png y/b/1.png", "", "", "x y [0 0 1 1] []", "each class has the folders a, b"},
		{"train/a/1.png train/b/1.png val/A/1.png", "", "", "", "has no such class"},
		{"train/1.png bus/1.png", "", "", "bus train [0 1] []", ""},
		{"i/1.png i/2.png", "", "", "", `all pictures have the class "i"`},
		{"i/1.png i/2.png", "labels.csv", "file,label\n1.png,red\n2.png,red", "", `all pictures have the class "red"`},
		{"i/1.png i/2.png", "labels.csv", "file,label\n1.png,red\n1.png,blue", "", `row 3: "1.png" has several classes`},
		{"Training_Set/1.png Test_Data/1.png", "", "", "", "parts of a data set, not classes"},
	} {
		files := map[string]string{}
		for i, path := range strings.Fields(c.pictures) {
			files[path] = picturePNG(t, 2+i, 2+i)
		}
		if c.table != "" {
			files[c.table] = c.rows
		}
		f := Files{Kind: "images", Paths: []string{put(t, files)}, Image: 2, Channels: 1, Classes: 2}
		parts, s, err := contents(t, f)
		got, told := "", fmt.Sprint(err)
		if err == nil {
			labels := func(part int) (list []byte) {
				for i := 11; part < len(parts) && i < len(parts[part]); i += 4 {
					list = append(list, parts[part][i])
				}
				return list
			}
			got, told = fmt.Sprint(strings.ReplaceAll(parts[2], "\n", " "), labels(1), labels(4)), strings.Join(s.Notes, "; ")
		}
		if got != c.want || !strings.Contains(told, c.told) {
			t.Errorf("%s: got %q, %q; want %q, %q", c.pictures, got, told, c.want, c.told)
		}
		if kind, err := Guess(f.Paths); kind != "images" {
			t.Errorf("%s is taken for %q, %v", c.pictures, kind, err)
		}
	}
}

const whiteWebP = "UklGRiYAAABXRUJQVlA4IBoAAAAwAQCdASoCAAIAAAAAJaQAA3AA/v/e3PAAAA=="

// The colors are those that Pillow reads.
func TestLossyWebP(t *testing.T) {
	const (
		black = "UklGRiYAAABXRUJQVlA4IBoAAAAwAQCdASoCAAIAAAAAJaQAA3AA/v/fbtQAAA=="
		red   = "UklGRkQAAABXRUJQVlA4IDgAAABQAgCdASoCAAIAAAAAJaACdLoB+AH6AfwAB5AA/v9vVv/8sPx/Unn/yxD//xPTm8RU8r/+JkAAAA=="
	)
	for file, want := range map[string][]byte{whiteWebP: {255, 255, 255}, black: {0, 0, 0}, red: {255, 1, 0}} {
		got, err := read(t, unbase64(t, file), 1, 3)
		if !slices.EqualFunc(got, want, func(a, b byte) bool { return max(a, b)-min(a, b) <= 1 }) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
}

func TestHostilePictures(t *testing.T) {
	huge := []byte(picturePNG(t, 2, 2))
	binary.BigEndian.PutUint64(huge[16:], 16000<<32|16000)
	binary.BigEndian.PutUint32(huge[29:], crc32.ChecksumIEEE(huge[12:29]))
	// Its one pixel has a color that the palette lacks.
	palette := unbase64(t, "Qk1CAAAAAAAAAD4AAAAoAAAAAQAAAAEAAAABAAgAAAAAAAQAAAAAAAAAAAAAAAIAAAAAAAAAAAAAAAAAAAAFAAAA")
	for file, want := range map[string]string{string(huge): "it claims 16000 x 16000 pixels", palette: "it is damaged"} {
		if _, err := read(t, file, 1, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
