//go:build !js

package page

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"mime"
	"path"
	"strings"

	"shoal/internal/text"
	kernel "shoal/kernel/wasm"
	"shoal/wasm/web"
)

// ErrNotBuilt says that the browser's peer is not embedded in this program.
var ErrNotBuilt = errors.New("this program was built without the browser's peer: " +
	"in its source, build it with `go -C scripts run ./build`")

// fileSet is all that is served without a secret.
type fileSet struct {
	byPath map[string]*file
	peer   bool // the browser's peer is among them
}

// peerBytes returns what a browser with that Accept-Encoding downloads when it joins, besides the page.
func (s *fileSet) peerBytes(accepted string) (n int) {
	for name, f := range s.byPath {
		if strings.HasPrefix(name, "/dist/") || strings.HasPrefix(name, "/kernel/web/") ||
			name == "/kernel/kernels-relaxed.wasm" || name == "/kernel/kernels-relaxed-unshared.wasm" {
			_, body := f.best(accepted)
			n += len(body)
		}
	}
	return n
}

// titled returns the page with this title in the previews of its links.
func (s *fileSet) titled(title string) (*file, error) {
	const usual = `<meta property="og:title" content="A Shoal run">`
	tag := `<meta property="og:title" content="` + html.EscapeString(text.Line(title)) + `">`
	files := map[string]*file{}
	err := add(files, "index.html", bytes.Replace(s.byPath["/"].coded[""], []byte(usual), []byte(tag), 1))
	return files["index.html"], err
}

// file is a file to serve, in plain and compressed forms.
type file struct {
	kind   string            // media type
	etag   string            // hash of the content
	coded  map[string][]byte // by content coding; "" is uncompressed
	maxAge string
}

const (
	immutable  = "public, max-age=31536000, immutable"
	revalidate = "no-cache" // the browser checks the ETag each time
)

// smallest is the size in bytes below which compression doesn't pay.
const smallest = 256

// codings lists the content codings that the build produces and their file extensions, best first.
var codings = []struct{ name, ending string }{{"br", ".br"}, {"gzip", ".gz"}}

func load(c Config) (*fileSet, error) {
	dist := c.Dist
	if dist == nil {
		var err error
		if dist, err = fs.Sub(web.Files, "dist"); err != nil {
			return nil, err
		}
	}
	files := map[string]*file{}
	for _, part := range []struct {
		prefix string
		files  fs.FS
	}{{"/", web.Files}, {"/dist/", dist}, {"/kernel/", kernel.Files}, {"/", c.More}} {
		prefix, from := part.prefix, part.files
		if from == nil {
			continue
		}
		err := fs.WalkDir(from, ".", func(name string, d fs.DirEntry, err error) error {
			switch {
			case err == nil && prefix == "/" && name == "dist":
				return fs.SkipDir // added separately
			case err != nil || d.IsDir():
				return err
			}
			data, err := fs.ReadFile(from, name)
			if err == nil {
				err = add(files, prefix+name, data)
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("page: %w", err)
		}
	}
	files["/"] = files["/page/index.html"]
	return &fileSet{files, files["/dist/"+web.Script] != nil}, nil
}

// add adds a file. NAME.br and NAME.gz become compressed forms of NAME.
func add(files map[string]*file, name string, data []byte) error {
	coding := ""
	for _, c := range codings {
		if bare, ok := strings.CutSuffix(name, c.ending); ok {
			name, coding = bare, c.name
		}
	}
	f := files[name]
	if f == nil {
		f = &file{kind: mediaType(name), coded: map[string][]byte{}, maxAge: revalidate}
		files[name] = f
	}
	f.coded[coding] = data
	if coding != "" {
		f.etag, f.maxAge = path.Base(name), immutable // its name has a hash in it
		return nil
	}
	f.etag = fmt.Sprintf("%x", sha256.Sum256(data))[:16]
	if len(data) < smallest {
		return nil
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write(data); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	if b.Len() < len(data) {
		f.coded["gzip"] = b.Bytes()
	}
	return nil
}

// mediaType returns a file's media type. The types that matter are fixed here, since system tables vary.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".mjs", ".js":
		return "text/javascript; charset=utf-8"
	case ".wasm":
		return "application/wasm"
	case ".html":
		return "text/html; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	case ".json", ".webmanifest":
		return "application/json"
	}
	if t := mime.TypeByExtension(path.Ext(name)); t != "" {
		return t
	}
	return "application/octet-stream"
}
