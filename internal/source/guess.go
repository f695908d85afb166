package source

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/median"
)

// Guess returns the data.source that suits the files at paths.
func Guess(paths []string) (kind string, err error) {
	if len(paths) == 0 {
		return "", fmt.Errorf("data: no files were named")
	}
	if st, err := os.Stat(paths[0]); len(paths) == 1 && (err != nil || st.IsDir()) {
		if _, err := findIdx(paths[0]); err == nil { // the path may be a file name prefix
			return "mnist", nil
		}
		a, err := openImageFolder(context.Background(), paths[0], false)
		if errors.As(err, new(labelError)) { // Open says so, if these are pictures at all
			all, _ := files(paths[0])
			pictures, _ := partition(all, pictureName.MatchString)
			if 2*len(pictures) > len(all) {
				return "images", nil
			}
		} else if err == nil && a.pictures() {
			return "images", nil
		}
	}
	found, err := gatherPairs(paths)
	if err != nil {
		return "", err
	}
	train := found.train
	folder := isFolder(paths[0])
	if kind, err = guessTexts(train, len(paths) == 1 && folder); err != nil {
		return "", err
	}
	switch {
	case kind == "text" && mostlyRecords(train): // as raw text, the model would learn their commas and braces
		if i := slices.IndexFunc(train, holdsRecords); i >= 0 && holdsTexts(train[i]) {
			return "jsonl", nil
		}
		return "chat", nil
	case kind == "" && len(paths) == 1 && !folder: // Open will report what the file really is
		return "text", nil
	case kind == "":
		return "", fmt.Errorf("data: %s has no texts, and no folders with pictures, one for each class", paths[0])
	case kind == "text" && (len(paths) > 1 || folder):
		return "texts", nil
	}
	return kind, nil
}

// mostlyRecords reports whether tables and JSON make up most of the files' bytes.
func mostlyRecords(paths []string) bool {
	var balance int64
	for i := 0; i < len(paths); i += len(paths)/enoughFiles + 1 {
		switch st, err := os.Stat(paths[i]); {
		case err != nil, len(paths) > 1 && isDocumentation(paths[i]):
		case holdsRecords(paths[i]):
			balance += st.Size() + 1
		default:
			balance -= st.Size()
		}
	}
	return balance > 0
}

// holdsTexts reports whether a table's or a JSON file's records are plain texts.
func holdsTexts(path string) bool {
	if form := tableForm(path, chat.Parser{}); form != nil {
		return form[0] == chat.FormText
	}
	_, head, _ := peek(path) // reading reports any error
	return !hasChats(string(head)) && withText.MatchString(strings.ToLower(string(head)))
}

// enoughFiles is how many files of a folder are looked at to guess its kind.
const enoughFiles = 1000

// guessTexts returns the kind that most of the data has, or "" if there are only media files. A little JSON in a folder
// of other text does not make it "jsonl".
func guessTexts(paths []string, folder bool) (kind string, err error) {
	var tokens, lines, texts int64 // bytes
	var first error
	for i := 0; i < len(paths); i += len(paths)/enoughFiles + 1 {
		st, err := os.Stat(paths[i])
		if err != nil {
			return "", fmt.Errorf("data: %w", err)
		}
		is, head, err := peek(paths[i])
		size := st.Size() + 1 // so that empty files count
		json, withTexts := isJSON(string(head))
		switch {
		case err != nil:
			first = cmp.Or(first, err)
		case is.media:
		case is.array, is.numbers, llmcDate(head):
			tokens += size
		case json && withTexts:
			lines += size
		default:
			texts += size
		}
	}
	switch {
	case tokens+lines+texts == 0:
		return "", first
	case tokens > lines+texts:
		return "tokens", nil
	case lines > 0 && (!folder || 10*lines > texts):
		return "jsonl", nil
	}
	return "text", nil
}

// peek returns a file's format and first bytes after decompression. It reads only the start of the file.
func peek(path string) (is format, head []byte, err error) {
	in, err := openInput(path)
	if err != nil {
		return is, nil, err
	}
	defer in.Close()
	for range maxLayers {
		head = make([]byte, min(in.size, headSize))
		if _, err := in.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
			return is, nil, in.errorf("%w", err)
		}
		if is = in.refine(formatOf(head, in.size), head); is.unpack == nil {
			break
		}
		r, err := is.unpack(in)
		if err != nil {
			return is, nil, in.errorf("%w", err)
		}
		b, _ := io.ReadAll(io.LimitReader(r, headSize)) // corruption is reported when the whole file is read
		in = &input{data.Part{Path: path, Bytes: b}, int64(len(b))}
	}
	if is.text != nil {
		head, _ = is.text.NewDecoder().Bytes(head)
	}
	return is, head, nil
}

// pictures reports whether most of the first few training files are media files.
func (a *imageFolder) pictures() bool {
	const enough = 20
	n, all := 0, a.train[:min(enough, len(a.train))]
	for _, p := range all {
		if in, err := openInput(p.path); err == nil {
			if is, err := detect(in); err == nil && is.media {
				n++
			}
			in.Close()
		}
	}
	return 2*n > len(all)
}

// Fit returns the run file settings, by key, that a model needs for the data at paths.
func Fit(ctx context.Context, kind string, paths []string) (map[string]int, error) {
	switch {
	case kind == "tokens":
		return fitTokens(ctx, paths)
	case kind == "mnist" && len(paths) == 1:
		return fitIdx(ctx, paths[0])
	case kind == "images" && len(paths) == 1:
		return fitImageFolder(ctx, paths[0])
	}
	return nil, nil
}

// fitTokens derives the vocabulary size and the token width from the largest id.
func fitTokens(ctx context.Context, paths []string) (map[string]int, error) {
	files, err := gatherPairs(paths)
	if err != nil {
		return nil, err
	}
	largest := uint64(0)
	for _, path := range append(files.train, files.held...) {
		in, a, err := openArray(ctx, path, 16, 0, false)
		if err != nil {
			return nil, err
		}
		err = a.each(in, func(_ int64, id uint64) error {
			largest = max(largest, id)
			return nil
		})
		in.Close()
		if err != nil {
			return nil, in.errorf("%w", err)
		}
	}
	fit := map[string]int{"model.vocab": max(256, int(largest)+1)} // never below the default
	if largest > math.MaxUint16 {
		fit["data.width"] = 32
	}
	return fit, nil
}

func fitIdx(ctx context.Context, path string) (map[string]int, error) {
	parts, err := openIdx(ctx, path)
	if err != nil {
		return nil, err
	}
	size, classes := 0, 0
	for i := range parts {
		length := int64(len(parts[i].Bytes))
		if parts[i].File != nil {
			if st, err := parts[i].File.Stat(); err == nil {
				length = st.Size()
			}
		}
		in := &input{parts[i], length}
		defer in.Close()
		if i%2 == 0 {
			var head [16]byte
			if _, err := in.ReadAt(head[:], 0); err == nil && i == 0 {
				size = int(binary.BigEndian.Uint32(head[8:]))
			}
			continue
		}
		labels, err := io.ReadAll(io.LimitReader(in.from(8), 1<<24))
		if err != nil {
			return nil, in.errorf("%w", err)
		}
		if len(labels) > 0 {
			classes = max(classes, int(slices.Max(labels))+1)
		}
	}
	classes = max(10, classes) // never below the default
	return map[string]int{"model.image": size, "model.channels": 1, "model.classes": classes}, nil
}

// fitImageFolder derives the settings from a sample of the pictures. The image size is their median size, at most 64
// pixels.
func fitImageFolder(ctx context.Context, path string) (map[string]int, error) {
	const enough, largest = 1000, 64
	a, err := openImageFolder(ctx, path, false)
	if err != nil {
		return nil, err
	}
	var sides []int
	channels := 1
	for i := 0; i < len(a.train); i += len(a.train)/enough + 1 {
		in, err := openInput(a.train[i].path)
		if err != nil {
			return nil, err
		}
		cfg, _, err := image.DecodeConfig(in.from(0))
		in.Close()
		if err != nil {
			continue
		}
		sides = append(sides, min(cfg.Width, cfg.Height))
		if cfg.ColorModel != color.GrayModel && cfg.ColorModel != color.Gray16Model {
			channels = 3
		}
	}
	if len(sides) == 0 {
		return nil, fmt.Errorf("data: %s has no pictures that can be read: save them as PNG or JPEG", path)
	}
	size := min(largest, median.High(sides))
	if size >= 8 {
		size = size / 4 * 4 // so that patches divide it
	}
	return map[string]int{"model.image": size, "model.channels": channels, "model.classes": len(a.classes)}, nil
}
