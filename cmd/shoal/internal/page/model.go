//go:build !js

package page

import (
	"archive/zip"
	"context"
	"crypto/rand"
	"io"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"shoal/internal/pretrained"
	"shoal/peer"
)

// SaveTime is how long the page stays after a run, for members who want to save the model.
const SaveTime = 10 * time.Minute

const modelPath = "model/"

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
	Name    string `json:"name"` // of the zip file, and of the folder in it

	made  time.Time // so that all downloads have the same bytes
	dir   string
	files []string
}

// OfferModel lets members save the trained model in dir, as name.zip.
func (r *Run) OfferModel(dir, name string) {
	d := &download{URL: modelPath + rand.Text(), Adapter: pretrained.IsAdapter(os.DirFS(dir)), Name: name, dir: dir,
		made: time.Now()}
	for _, file := range modelFiles {
		if info, err := os.Stat(filepath.Join(dir, file)); err == nil && info.Mode().IsRegular() {
			d.files, d.Bytes = append(d.files, file), d.Bytes+info.Size()
		}
	}
	if len(d.files) > 0 {
		r.model.Store(d)
	}
}

// offered returns the model that is on offer, or nil. r may be nil.
func (r *Run) offered() *download {
	if r == nil {
		return nil
	}
	return r.model.Load()
}

// wantsModel reports whether a request for run.json comes from a member's page that has not saved the model.
func wantsModel(q *http.Request, role peer.Role) bool {
	return role == peer.Member && q.URL.Query().Has("unsaved")
}

// ModelWanted reports whether the model is being saved, or on offer to a member's page that is open.
func (r *Run) ModelWanted() bool {
	asked := r.wanted.Load()
	open := r.wantedAtRelay.Load() || asked != nil && time.Since(*asked) <= openTime
	return r.saving.Load() > 0 || r.offered() != nil && open
}

// AwaitSaves waits as long as ModelWanted, or until ctx ends. After SaveTime it waits only for downloads in flight.
func (r *Run) AwaitSaves(ctx context.Context) {
	until := time.Now().Add(SaveTime)
	for r.ModelWanted() && (time.Now().Before(until) || r.saving.Load() > 0) {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

func (r *Run) serveModel(w http.ResponseWriter, q *http.Request, d *download) {
	r.saving.Add(1)
	defer r.saving.Add(-1)
	head := w.Header()
	head.Set("Content-Type", "application/zip")
	head.Set("Cache-Control", "no-store")
	head.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.Name + ".zip"}))
	if q.Method == http.MethodHead {
		return
	}
	if err := d.write(patient{w}); err != nil {
		panic(http.ErrAbortHandler) // or the browser would take a part for the whole
	}
}

func (d *download) write(w io.Writer) error {
	z := zip.NewWriter(w)
	for _, name := range d.files {
		to, err := z.CreateHeader(&zip.FileHeader{Name: d.Name + "/" + name, Modified: d.made}) // weights don't shrink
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
