package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"shoal/fsdp"
	"shoal/internal/data"
)

const (
	version      = 1
	withIslands  = 2        // the version of a run on islands
	maxManifest  = 64 << 20 // bytes
	maxFiles     = 1 << 20
	maxExponents = 1 << 20
	maxStep      = 1_000_000_000
)

// Run identifies the run that checkpoints belong to.
type Run struct {
	Task    string `json:"task"`     // fingerprint of the task; only the same task can resume
	RunFile string `json:"run_file"` // without local paths
	ID      string `json:"run_id"`   // the run's id when it wrote them

	Data    *data.Identity `json:"data,omitempty"`    // the training data
	Classes []string       `json:"classes,omitempty"` // its class names, by label
	Parent  *data.Parent   `json:"parent,omitempty"`  // the model that the run started from

	FirstID string `json:"first_run_id,omitempty"` // the id of the run's first start, if it has resumed since
}

// Manifest lists a checkpoint's files. A checkpoint is complete once its manifest is written.
type Manifest struct {
	Version int `json:"version"`
	Run
	fsdp.Position
	Start string `json:"start,omitempty"` // with islands: the hash of the round's start
	Files []File `json:"files"`
}

// File is a file of a checkpoint.
type File struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // hex
}

// sealed is a manifest as stored, together with its own hash.
type sealed struct {
	SHA256   string          `json:"sha256"` // hash of the bytes of Manifest
	Manifest json.RawMessage `json:"manifest"`
}

func newManifest(run Run, s *fsdp.Saved) *Manifest {
	return &Manifest{Version: version, Run: run, Position: s.Position, Files: listOf(s.Files)}
}

func listOf(saved []fsdp.SavedFile) (files []File) {
	for _, f := range saved {
		files = append(files, File{f.Name, f.Bytes, hex.EncodeToString(f.SHA256[:])})
	}
	return files
}

// encode returns the manifest's file and its hash. Equal manifests give equal bytes.
func (m *Manifest) encode() (file []byte, hash string, err error) {
	if err := m.check(); err != nil {
		return nil, "", err
	}
	return seal(m)
}

// seal returns a file that holds v and its hash.
func seal(v any) (file []byte, hash string, err error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, "", fmt.Errorf("manifest: %w", err)
	}
	hash = hashOf(text)
	file = fmt.Appendf(nil, "{\"sha256\":\"%s\",\"manifest\":%s}\n", hash, text)
	if len(file) > maxManifest {
		return nil, "", fmt.Errorf("manifest of %d bytes, at most %d", len(file), maxManifest)
	}
	return file, hash, nil
}

func hashOf(b []byte) string {
	h := sha256.Sum256(b)
	return hex.EncodeToString(h[:])
}

// Decode reads a manifest's file and returns its hash too.
func Decode(file []byte) (m *Manifest, hash string, err error) {
	m = &Manifest{}
	if hash, err = unseal(file, m); err != nil {
		return nil, "", err
	}
	return m, hash, m.check()
}

// unseal is the inverse of seal.
func unseal(file []byte, v any) (hash string, err error) {
	if len(file) > maxManifest {
		return "", fmt.Errorf("manifest of %d bytes, at most %d", len(file), maxManifest)
	}
	var s sealed
	if err := strict(file, &s); err != nil {
		return "", err
	}
	if got := hashOf(s.Manifest); got != s.SHA256 {
		return "", fmt.Errorf("manifest is damaged: its SHA-256 is %.12s, it says %.12q", got, s.SHA256)
	}
	return s.SHA256, strict(s.Manifest, v)
}

// strict decodes text, and refuses unknown keys and trailing data.
func strict(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("manifest is damaged: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("manifest is damaged: there is data after its end")
	}
	return nil
}

// fileName matches the only file names that are accepted from other members or from disk. The part before the extension
// identifies the writer.
var fileName = regexp.MustCompile(`^(unit-[0-9]{4,9}\.rank-[0-9]{2,9}|history|update)(\.[0-9a-z]{1,32})?\.safetensors$`)

// isHistory reports whether name is the file of losses.
func isHistory(name string) bool { return strings.HasPrefix(name, historyName+".") }

var hexHash = regexp.MustCompile(`^[0-9a-f]{64}$`)

func (m *Manifest) check() error {
	switch {
	case m.Version != version && m.Version != withIslands:
		return fmt.Errorf("manifest of version %d, this program reads %d and %d", m.Version, version, withIslands)
	case hexHash.MatchString(m.Start) != (m.Version == withIslands):
		return fmt.Errorf("manifest of version %d with the start %.80q", m.Version, m.Start)
	case m.Step < 1 || m.Step > maxStep || m.Updates < 0 || m.Updates > m.Step || m.Bad < 0 || m.Bad > m.Step:
		return fmt.Errorf("manifest with step %d, %d updates, %d bad steps", m.Step, m.Updates, m.Bad)
	case len(m.Exponents) > maxExponents || len(m.Files) > maxFiles:
		return fmt.Errorf("manifest with %d exponents and %d files is too long", len(m.Exponents), len(m.Files))
	case !hexHash.MatchString(m.StateHash):
		return fmt.Errorf("manifest with the state hash %.80q", m.StateHash)
	}
	seen, histories := map[string]bool{}, 0
	for _, f := range m.Files {
		switch {
		case !fileName.MatchString(f.Name):
			return fmt.Errorf("manifest with a file named %.80q", f.Name)
		case seen[f.Name]:
			return fmt.Errorf("manifest with two files named %s", f.Name)
		case f.Bytes < 0 || !hexHash.MatchString(f.SHA256):
			return fmt.Errorf("manifest with %d bytes and hash %.80q of file %s", f.Bytes, f.SHA256, f.Name)
		}
		seen[f.Name] = true
		if isHistory(f.Name) {
			histories++
		}
	}
	if histories != 1 {
		return fmt.Errorf("manifest with %d files of the losses so far, want one", histories)
	}
	return nil
}

// history returns the name of the file of losses.
func (m *Manifest) history() string {
	return m.Files[slices.IndexFunc(m.Files, func(f File) bool { return isHistory(f.Name) })].Name
}

// Name identifies the state at a position. Checkpoints of one run with the same name can stand in for each other,
// whoever wrote them and however they are cut into files.
func Name(p fsdp.Position) string { return fmt.Sprintf("%d-%s", p.Step, p.StateHash) }

// Is reports whether e has the state at p.
func (e *Entry) Is(p fsdp.Position) bool { return e.Err == nil && Name(e.Manifest.Position) == Name(p) }
