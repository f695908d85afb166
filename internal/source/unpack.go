package source

import (
	"archive/zip"
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// maxLayers limits nested compression, because a crafted file can decompress to itself.
const maxLayers = 4

// open opens and decompresses a file, and returns the format of its contents.
func open(ctx context.Context, name string) (in *input, is format, err error) {
	if in, err = openInput(name); err != nil {
		return nil, is, err
	}
	for range maxLayers {
		if is, err = detect(in); err != nil {
			break
		}
		if is.unpack == nil {
			return in, is, nil
		}
		if in, err = in.convert(ctx, func(w io.Writer) error {
			r, err := is.unpack(in)
			if err == nil {
				_, err = io.Copy(w, r)
			}
			return err
		}); err != nil {
			return nil, is, err
		}
	}
	if err == nil {
		err = in.errorf("it is packed more than %d times", maxLayers)
	}
	in.Close()
	return nil, is, err
}

// offsetReader adds the position to a decompressor's errors.
type offsetReader struct {
	r    io.Reader
	name string
	n    int64
}

func (d *offsetReader) Read(p []byte) (int, error) {
	n, err := d.r.Read(p)
	d.n += int64(n)
	if err != nil && !errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%s: damaged after %d unpacked bytes: %w", d.name, d.n, err)
	}
	return n, err
}

func gunzip(in *input) (io.Reader, error) {
	z, err := gzip.NewReader(bufio.NewReaderSize(in.from(0), 1<<16))
	if err != nil {
		return nil, fmt.Errorf("gzip: %w", err)
	}
	return &offsetReader{r: z, name: "gzip"}, nil
}

func bunzip(in *input) (io.Reader, error) {
	return &offsetReader{r: bzip2.NewReader(in.from(0)), name: "bzip2"}, nil
}

func unzstd(in *input) (io.Reader, error) {
	z, err := zstd.NewReader(in.from(0), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("zstd: %w", err)
	}
	return &offsetReader{r: z, name: "zstd"}, nil
}

// unzip opens the only file in a zip archive. It recognises and rejects document formats that are based on zip.
func unzip(in *input) (io.Reader, error) {
	z, err := zip.NewReader(in, in.size)
	if err != nil {
		return nil, fmt.Errorf("zip: %w", err)
	}
	var files []*zip.File
	for _, f := range z.File {
		switch base := path.Base(f.Name); {
		case strings.HasPrefix(f.Name, "word/"):
			return nil, notTextError("it is a Word document: save it as plain text")
		case strings.HasPrefix(f.Name, "xl/"):
			return nil, notTextError("it is an Excel sheet: save it as text or CSV")
		case strings.HasPrefix(f.Name, "ppt/"):
			return nil, notTextError("it is a PowerPoint presentation: save it as plain text")
		case f.Name == "mimetype":
			return nil, notTextError("it is an e-book or a LibreOffice document: save it as plain text")
		case base == "data.pkl":
			return nil, notTextError("it is a PyTorch file: export it as text, or save token ids with numpy.save")
		case f.FileInfo().IsDir(), strings.HasPrefix(f.Name, "__MACOSX/"), strings.HasPrefix(base, "."):
		default:
			files = append(files, f)
		}
	}
	if len(files) != 1 {
		return nil, fmt.Errorf("it is a zip archive of %d files: unpack it and give the folder", len(files))
	}
	if files[0].Flags&1 != 0 {
		return nil, errors.New("it is a zip archive with a password: unpack it")
	}
	r, err := files[0].Open()
	if err != nil {
		return nil, fmt.Errorf("zip: %w", err)
	}
	return &offsetReader{r: r, name: "zip"}, nil
}
