package source

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"shoal/internal/data"
	"shoal/internal/table"
)

// maxLayers limits nested compression, because a crafted file can decompress to itself.
const maxLayers = 4

// open opens and decompresses a file, and returns the format of its contents.
func open(ctx context.Context, name string) (*input, format, error) {
	return openUpTo(ctx, name, data.MaxFileSize)
}

// openUpTo is like open, for a table that may unpack to limit bytes.
func openUpTo(ctx context.Context, name string, limit int64) (in *input, is format, err error) {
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
			if err != nil {
				return err
			}
			if n, err := io.Copy(w, io.LimitReader(r, limit+1)); err != nil || n <= limit {
				return err
			}
			return table.ErrTooLarge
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
		case strings.HasPrefix(f.Name, "ppt/"):
			return nil, notTextError("it is a PowerPoint presentation: save it as plain text")
		case f.Name == "mimetype":
			return nil, notTextError("it is an e-book or a LibreOffice document: save it as plain text, or a table as xlsx")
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

// refine tells an xlsx file from other zip archives, which takes more than its start.
func (in *input) refine(is format, head []byte) format {
	if is.unpack == nil || !bytes.HasPrefix(head, []byte("PK")) {
		return is
	}
	z, err := zip.NewReader(in, in.size)
	if err == nil && slices.ContainsFunc(z.File, func(f *zip.File) bool { return strings.HasPrefix(f.Name, "xl/") }) {
		return format{table: table.XLSX, what: "an Excel sheet", advice: forTables}
	}
	return is
}
