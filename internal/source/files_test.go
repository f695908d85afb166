package source

import (
	"encoding/binary"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

func TestFoldersAndLines(t *testing.T) {
	le := binary.LittleEndian
	shard := func(id uint16) string { return strings.Repeat(string(le.AppendUint16(nil, id)), 200) }
	for _, c := range []struct {
		name, kind string
		files      map[string]string
		paths      []string // relative to the folder; nil for the folder itself
		want       string   // the data set's files separated by |, or "refused: " and the error
		note       string
	}{
		{"texts of a folder", "texts", map[string]string{"b.txt": "two\n", "a.txt": "one", "c/d.md": "four\n",
			"c.txt": "three\r\n", ".hidden": "x", "Thumbs.db": "x"}, nil,
			"one\n\ntwo\n\nthree\r\n\nfour\n", ""},
		{"texts in their forms", "texts", map[string]string{"a.gz": gz(t, "one\n"), "b.txt": "\xff\xfe" + in16(le, "two\n")},
			nil, "one\n\ntwo\n", ""},
		{"several texts, in this order", "texts", map[string]string{"b.txt": "two\n", "a.txt": "one\n"},
			[]string{"b.txt", "a.txt"}, "two\n\none\n", ""},
		{"a separate held-out part", "texts", map[string]string{"wiki.train.txt": "learn\n", "wiki.valid.txt": "judge\n",
			"wiki.test.txt": "x", "README.md": "x"}, nil,
			"learn\n|judge\n", "left out of "},
		{"names that only sound like parts", "texts", map[string]string{"a train journey.txt": "one",
			"test results.txt": "two", "b.txt": "three"}, nil, "one\n\nthree\n\ntwo", "trained on, although"},
		{"parts in a subfolder", "texts", map[string]string{"data/wiki_train.txt": "learn", "data/test.txt": "judge"}, nil,
			"learn|judge", "held out, as the name says"},
		{"a table of texts", "jsonl", map[string]string{"a.csv": "Text;n\none, two;1\nthree;2\n"}, []string{"a.csv"},
			"one, two\n\nthree", `"n" are not used`},
		{"folders for the parts", "texts", map[string]string{"train/a": "learn", "train/b": "more", "test/a": "judge"}, nil,
			"learn\n\nmore|judge", ""},
		{"a picture beside texts", "texts",
			map[string]string{"a.txt": "one\n", "b.png": "\x89PNG\r\n\x1a\n\x00\x00\x00\x0dIHDR"}, nil, "one\n", ": b.png"},
		{"a PDF among texts", "texts", map[string]string{"a.txt": "one of many\n", "b.pdf": "%PDF-1.7\n"}, nil,
			"one of many\n", ": b.pdf: it is a PDF document: convert it with pdftotext"},
		{"a Word document among texts", "texts", map[string]string{"b.docx": archive(t, "word/document.xml", ""),
			"c.txt": strings.Repeat("two\n", 200)}, nil, strings.Repeat("two\n", 200),
			": b.docx: it is a Word document: save it as plain text"},
		{"a PDF named explicitly", "texts", map[string]string{"a.txt": "one of many\n", "b.pdf": "%PDF-1.7\n"},
			[]string{"a.txt", "b.pdf"}, "refused: b.pdf: it is a PDF document", ""},
		{"documents with a README", "texts", map[string]string{"README": "one\n", "b.pdf": "%PDF-1.7\n"}, nil,
			"refused: b.pdf: it is a PDF document", ""},
		{"nothing", "texts", map[string]string{".hidden": "x"}, nil, "refused: there is nothing in it", ""},
		{"pictures alone", "texts", map[string]string{"b.png": "\x89PNG\r\n\x1a\n\x00\x00\x00\x0dIHDR"}, nil,
			"refused: there are no texts in it", ""},
		{"pictures as texts", "texts", map[string]string{"a/1.png": picturePNG(t, 4, 4), "b/1.png": picturePNG(t, 4, 4)},
			nil, "refused: there are no texts in it (it looks like images:DIR)", ""},
		{"texts as MNIST", "mnist", map[string]string{"a.txt": "one\n"}, nil,
			"refused: with or without .gz (it looks like texts:DIR)", ""},
		{"a file that Git LFS has not fetched", "text",
			map[string]string{"a": "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n"}, []string{"a"},
			"refused: it is a Git LFS pointer, not the file itself: fetch it with git lfs pull", ""},
		{"a web page", "text", map[string]string{"a": "\n<!DOCTYPE html>\n<p>Sign in\n"}, []string{"a"},
			"\n<!DOCTYPE html>\n<p>Sign in\n", "is a web page"},
		{"a folder as one text", "text", map[string]string{"a.txt": "one\n"}, nil, "refused: as texts", ""},

		{"JSON Lines", "jsonl",
			map[string]string{"a.jsonl": "{\"id\": 1, \"text\": \"one\\n\"}\n{\"text\": \"größer\"}\r\n\n" +
				"{\"text\": \"three\"}"},
			[]string{"a.jsonl"}, "one\n\ngrößer\n\nthree", `the values under "id" are not used`},
		{"a list in JSON", "jsonl", map[string]string{"a.json": "\ufeff [{\"text\": \"one\"},\n{\"text\": \"two\"}]\n"},
			[]string{"a.json"}, "one\n\ntwo", ""},
		{"JSON Lines, packed, in a folder", "jsonl",
			map[string]string{"train-0.jsonl.gz": gz(t, `{"text": "one"}`), "val.jsonl": `{"text": "two"}`}, nil, "one|two", ""},
		{"another key", "jsonl", map[string]string{"a": "{\"text\": \"one\"}\n{\"content\": \"two\", \"id\": 1}"},
			[]string{"a"},
			`refused: line 2 has no text under the key "text", its keys are "content", "id"`, ""},
		{"text that is not a string", "jsonl", map[string]string{"a": `{"text": 5}`}, []string{"a"},
			`refused: line 1 has no text under the key "text"`, ""},
		{"some without a text", "jsonl",
			map[string]string{"a": "{\"text\": null}\n{\"text\": \"one\"}\n{\"text\": null}\n" +
				"{\"text\": 5}\n{\"text\": \"two\"}\n"},
			[]string{"a"}, "one\n\ntwo",
			"a: 3 of 5 values have no text under the key \"text\" and are left out, the first is on line 1"},
		{"null alone", "jsonl", map[string]string{"a": `{"text": null}`}, []string{"a"},
			`refused: line 1 has no text under the key "text", but null`, ""},
		{"a list of texts", "jsonl", map[string]string{"a": `["one", "two"]`}, []string{"a"}, "one\n\ntwo", ""},
		{"JSON Lines with companion files", "jsonl", map[string]string{"README.md": "x", "LICENSE.txt": "x",
			"info.json": `{"size": 1}`, "load.py": "x", "a.jsonl": `{"text": "one"}`}, nil, "one",
			": LICENSE.txt, README.md, info.json: line 1 has no text"},
		{"JSON Lines and a text", "jsonl", map[string]string{"a.txt": "one\n", "b.jsonl": `{"text": "two"}`}, nil,
			"one\n\ntwo", ""},
		{"JSON Lines and a text, named", "jsonl", map[string]string{"notes": "one\n", "b.jsonl": `{"text": "two"}`},
			[]string{"notes", "b.jsonl"}, "one\n\ntwo", ""},
		{"JSON Lines as texts", "texts", map[string]string{"a.txt": "one", "b.jsonl": `{"text": "two"}`}, nil,
			"one\n\n{\"text\": \"two\"}", "jsonl:FILE trains on the text only"},
		{"prose for JSON", "jsonl", map[string]string{"a": prose}, []string{"a"},
			"refused: line 1: it is not JSON", ""},
		{"JSON that is cut", "jsonl", map[string]string{"a": "{\"text\": \"one\"}\n{\"text\": \"tw"}, []string{"a"},
			"refused: line 2: the JSON is incomplete", ""},
		{"nothing for JSON", "jsonl", map[string]string{"a": ""}, []string{"a"}, "refused: it has no JSON", ""},

		{"nanoGPT's files", "tokens", map[string]string{"train.bin": shard(5), "val.bin": shard(300), "meta.pkl": "x",
			"prepare.py": "x"}, nil, shard(5) + "|" + shard(300), "meta.pkl, prepare.py"},
		{"shards", "tokens", map[string]string{"fineweb_val_000000.bin": llmc(200, shard(7)),
			"fineweb_train_000001.bin": llmc(200, shard(8)), "fineweb_train_000002.bin": llmc(200, shard(9))}, nil,
			shard(8) + shard(9) + "|" + shard(7), ""},
		{"shards and a README", "tokens", map[string]string{"README.md": prose, "0.bin": shard(300), "1.bin": shard(301)},
			nil, shard(300) + shard(301), ": README.md"},

		{"a drawing", "text", map[string]string{"a": "<?xml version=\"1.0\"?>\n<svg xmlns=\"x\"></svg>\n"}, []string{"a"},
			"<?xml version=\"1.0\"?>\n<svg xmlns=\"x\"></svg>\n", "is an SVG picture"},
		{"JSON as a text", "text", map[string]string{"a": "{\"text\": \"one\"}\n"}, []string{"a"}, "{\"text\": \"one\"}\n",
			"jsonl:FILE trains on the text only"},
		{"a table as a text", "text", map[string]string{"a": "id,text\n1,one\n2,\"two, or more\"\n3,three\n"}, []string{"a"},
			"id,text\n1,one\n2,\"two, or more\"\n3,three\n", "looks like a table"},
		{"prose with commas", "text", map[string]string{"a": strings.Repeat("First, there was nothing.\n", 9)},
			[]string{"a"}, strings.Repeat("First, there was nothing.\n", 9), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			folder := put(t, c.files)
			paths := []string{folder}
			for i, name := range c.paths {
				paths = append(paths[:i], filepath.Join(folder, name))
			}
			got, s, err := contents(t, Files{Kind: c.kind, Paths: paths, Width: 16})
			if want, refused := strings.CutPrefix(c.want, "refused: "); refused {
				if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
					t.Errorf("error is %v, want one with %q", err, want)
				}
				return
			}
			if err != nil || strings.Join(got, "|") != c.want {
				t.Fatalf("read as %.300q, %v, want %.300q", got, err, c.want)
			}
			if notes := strings.Join(s.Notes, "; "); !strings.Contains(notes, c.note) || (c.note == "") != (notes == "") {
				t.Errorf("notes are %q, want %q", notes, c.note)
			}
		})
	}
}

func TestGuess(t *testing.T) {
	for _, c := range []struct {
		want  string
		files map[string]string
		paths []string // nil: the folder
	}{
		{"text", map[string]string{"my.txt": prose}, []string{"my.txt"}},
		{"text", map[string]string{"my.txt": gz(t, prose)}, []string{"my.txt"}},
		{"texts", map[string]string{"a.txt": prose, "b.txt": prose}, []string{"a.txt", "b.txt"}},
		{"texts", map[string]string{"a.txt": prose, "b/c.txt": prose}, nil},
		{"jsonl", map[string]string{"a": "{\"id\": 1, \"text\": \"one\"}\n"}, []string{"a"}},
		{"jsonl", map[string]string{"a": gz(t, "\xff\xfe"+in16(binary.LittleEndian, "{\"text\": \"one\"}\r\n"))},
			[]string{"a"}},
		{"tokens",
			map[string]string{"a.gz": gz(t,
				llmc(9, "\x01\x00\x02\x00\x03\x00\x04\x00\x05\x00\x06\x00\x07\x00\x08\x00\x09\x00"))}, []string{"a.gz"}},
		{"jsonl", map[string]string{"a": "// from the archive\n{\"id\": 1}\n{\"text\": \"one\"}\n"}, []string{"a"}},
		{"jsonl", map[string]string{"a": "[\n  {\n    \"text\": \"one\"\n  }\n]\n"}, []string{"a"}},
		{"text", map[string]string{"a": "Write it so:\n\n{\"text\": \"one\"}\n\nThat is all.\n"}, []string{"a"}},
		{"jsonl", map[string]string{"a": `["one", "two"]`}, []string{"a"}},
		{"text", map[string]string{"a": `["Come," she said, "and look."]`}, []string{"a"}},
		{"jsonl", map[string]string{"README.md": prose, "LICENSE": prose,
			"train.jsonl": strings.Repeat("{\"text\": \"one\"}\n", 9)}, nil},
		{"jsonl", map[string]string{"a.txt": strings.Repeat(prose, 99), "b.jsonl": "{\"text\": \"one\"}\n"},
			[]string{"a.txt", "b.jsonl"}},
		{"texts", map[string]string{"a.txt": strings.Repeat(prose, 99), "b.json": "{\"text\": \"one\"}\n"}, nil},
		{"texts", map[string]string{"a.docx": archive(t, "word/document.xml", ""), "b.txt": strings.Repeat(prose, 9)}, nil},
		{"chat", map[string]string{"a": "{\"id\": 1, \"name\": \"one\"}\n"}, []string{"a"}},
		{"jsonl", map[string]string{"a.jsonl": "{\"text\": \"one\"}\n", "b.jsonl": "{\"text\": \"one\"}\n"}, nil},
		{"tokens", map[string]string{"train.bin": numbers[uint16](t, binary.LittleEndian, 600),
			"val.bin": numbers[uint16](t, binary.LittleEndian, 200)}, nil},
		{"tokens", map[string]string{"a.npy": npy("<u2", "(600,)", numbers[uint16](t, binary.LittleEndian, 600))},
			[]string{"a.npy"}},
		{"images", map[string]string{"cat/1.png": picturePNG(t, 4, 4), "dog/1.png": picturePNG(t, 4, 4)}, nil},
	} {
		folder := put(t, c.files)
		paths := []string{folder}
		for i, name := range c.paths {
			paths = append(paths[:i], filepath.Join(folder, name))
		}
		if got, err := Guess(paths); got != c.want {
			t.Errorf("%v is detected as %q, %v, want %s", c.paths, got, err, c.want)
		}
	}
	if _, err := Guess([]string{filepath.Join(t.TempDir(), "none")}); err == nil ||
		!strings.Contains(err.Error(), "none") {
		t.Errorf("a missing file: %v", err)
	}
}

// Fit picks a vocabulary size and a token width that hold all ids.
func TestFitTokens(t *testing.T) {
	large := ""
	for i := range 600 {
		large += string(binary.LittleEndian.AppendUint32(nil, uint32(id(i)*4)))
	}
	few := string(make([]byte, 1000))
	for name, c := range map[string]struct {
		files map[string]string
		want  map[string]int
	}{
		"16 bits": {map[string]string{"train.bin": few, "val.bin": numbers[uint16](t, binary.LittleEndian, 600)},
			map[string]int{"model.vocab": 29759}},
		"64 bits": {map[string]string{"a": numbers[int64](t, binary.LittleEndian, 600)},
			map[string]int{"model.vocab": 29759}},
		"large ids":   {map[string]string{"a": large}, map[string]int{"model.vocab": 119033, "data.width": 32}},
		"few letters": {map[string]string{"a": few}, map[string]int{"model.vocab": 256}},
	} {
		got, err := Fit(t.Context(), "tokens", []string{put(t, c.files)})
		if err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, %v, want %v", name, got, err, c.want)
		}
	}
	path := filepath.Join(put(t, map[string]string{"a": large}), "a")
	if _, _, err := contents(t, Files{Kind: "tokens", Paths: []string{path}, Width: 16}); err == nil ||
		!strings.Contains(err.Error(), "which does not fit in 16 bits: set data.width to 32") {
		t.Errorf("large ids read as 16 bits: %v", err)
	}
}
