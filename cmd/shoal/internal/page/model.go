//go:build !js

package page

import (
	"archive/zip"
	"crypto/rand"
	"io"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"shoal/internal/pretrained"
)

// modelFiles are the files that members may save. The model's folder may hold others, such as the run's secrets.
var modelFiles = slices.Concat(pretrained.CompanionFiles,
	[]string{pretrained.WeightsFile, pretrained.AdapterConfigFile, pretrained.AdapterWeightsFile,
		pretrained.RecordFile, "Modelfile"})

// download is a trained model, which is served as a zip file.
type download struct {
	// URL is relative to the page. It can't be guessed, because a browser's download can't send the Authorization header.
	URL     string `json:"url"`
	Bytes   int64  `json:"bytes"`
	Adapter bool   `json:"adapter"`

	name  string // of the zip file, and of the folder in it
	dir   string
	files []string
}

// OfferModel lets members save the trained model in dir, as name.zip.
func (h *Handler) OfferModel(dir, name string) {
	d := &download{URL: "model/" + rand.Text(), Adapter: pretrained.IsAdapter(os.DirFS(dir)), name: name, dir: dir}
	for _, file := range modelFiles {
		if info, err := os.Stat(filepath.Join(dir, file)); err == nil && info.Mode().IsRegular() {
			d.files, d.Bytes = append(d.files, file), d.Bytes+info.Size()
		}
	}
	if len(d.files) > 0 {
		h.model.Store(d)
	}
}

func (h *Handler) serveModel(w http.ResponseWriter, r *http.Request, d *download) {
	h.saving.Add(1)
	defer h.saving.Add(-1)
	head := w.Header()
	head.Set("Content-Type", "application/zip")
	head.Set("Cache-Control", "no-store")
	head.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.name + ".zip"}))
	if r.Method == http.MethodHead {
		return
	}
	if err := d.write(patient{w}); err != nil {
		panic(http.ErrAbortHandler) // or the browser would take a part for the whole
	}
}

func (d *download) write(w io.Writer) error {
	z := zip.NewWriter(w)
	for _, name := range d.files {
		to, err := z.CreateHeader(&zip.FileHeader{Name: d.name + "/" + name, Modified: time.Now()}) // weights don't shrink
		if err != nil {
			return err
		}
		from, err := os.Open(filepath.Join(d.dir, name))
		if err != nil {
			return err
		}
		_, err = io.Copy(to, from)
		if from.Close(); err != nil {
			return err
		}
	}
	return z.Close()
}

// patient gives a response as long as it takes, as long as it moves.
type patient struct{ http.ResponseWriter }

func (p patient) Write(b []byte) (int, error) {
	http.NewResponseController(p.ResponseWriter).SetWriteDeadline(time.Now().Add(idleTime)) // fails if there is none
	return p.ResponseWriter.Write(b)
}
