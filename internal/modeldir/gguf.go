//go:build !js

package modeldir

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/gguf"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/work"
)

const ggufName = "model.gguf"

// Exported has the same fields as shoal.Exported, which documents them.
type Exported struct {
	GGUF, Modelfile string
	Bytes           int64
}

// An export is a model that is ready to be written for llama.cpp and ollama.
type export struct {
	file        *gguf.File
	modelfile   []byte
	noModelfile error // why there is none
	notes       []string
}

func (m *Model) newExport(name string, matrices gguf.Type) (*export, error) {
	if !m.Continues() {
		_, err := m.codec() // it says why
		return nil, fmt.Errorf("%s can't be exported: %w", m.dir, err)
	}
	files := m.companions
	if m.byteTokens() {
		files = byteTokenizer(0)
	}
	var trained *data.Chat
	if m.Config.Data != nil {
		trained = m.Config.Data.Chat
	}
	s, err := readSpeech(files, trained)
	if err == nil && s.template != nil && trained != nil && m.Config.Data.Reading == 0 { // see loadTemplate
		s.template, err = s.template.Legacy()
	}
	if err != nil {
		return nil, err
	}
	source := gguf.Model{Name: name, Config: object(pretrained.Describe(m.run.Model)).encode(), Tokenizer: s.tokenizer,
		TokenizerJSON: files[pretrained.TokenizerFile], Ends: s.ends}
	for _, u := range m.network.Units() {
		source.Params = append(source.Params, u.Params...)
	}
	if s.template != nil {
		source.Template = s.template.Source
		if source.Prompt, err = s.example(); err != nil {
			return nil, err
		}
	}
	e := &export{}
	if e.file, err = gguf.New(source, matrices); err != nil {
		return nil, err
	}
	if e.noModelfile = e.file.NotInOllama; e.noModelfile == nil {
		e.modelfile, e.notes, e.noModelfile = s.modelfile("./"+ggufName, e.file.Start, e.file.Context)
	}
	e.notes = append(e.file.Notes, e.notes...)
	return e, nil
}

// CheckOllama returns the reason why ExportGGUF would write no GGUF file or no Modelfile, or nil.
func (m *Model) CheckOllama() error {
	e, err := m.newExport("", gguf.BF16)
	if err != nil {
		return err
	}
	return e.noModelfile
}

// ExportGGUF verifies the model, and writes it to the folder out for llama.cpp and ollama, with its adapter if it has
// one. dtype is "bf16", "q8_0" or empty for the former. notice may be nil.
func (m *Model) ExportGGUF(ctx context.Context, out, dtype string, notice func(string)) (done Exported, err error) {
	matrices := cmp.Or(gguf.Type(dtype), gguf.BF16)
	if matrices != gguf.BF16 && matrices != gguf.Q8 {
		return done, setting.Invalid("dtype", fmt.Errorf("%.40q is not allowed here, use bf16 or q8_0", dtype))
	}
	if previous(out).ModelType != "" || pretrained.IsAdapter(os.DirFS(out)) {
		return done, setting.Invalid("out", fmt.Errorf("%s holds a model in another format: choose another folder", out))
	}
	name, _ := filepath.Abs(out) // only for show
	e, err := m.newExport(filepath.Base(name), matrices)
	if err != nil {
		return done, setting.Invalid("", err)
	}
	undo, err := durable.MakeFolder(out)
	if err != nil {
		return done, setting.Invalid("out", err)
	}
	defer undo() // removes only empty folders
	size := e.file.Size()
	if err := cmp.Or(checkNames(out, []string{ggufName, modelfileName}), checkRoom(out, "the model", size)); err != nil {
		return done, setting.Invalid("out", err)
	}
	ctx = work.With(ctx, m.Host.Progress)
	if err := m.verify(ctx, m.Host); err != nil {
		return done, setting.Wrap(ctx, err)
	}
	done = Exported{GGUF: filepath.Join(out, ggufName), Modelfile: filepath.Join(out, modelfileName), Bytes: size}
	bar := work.Begin(ctx, "exporting", size)
	temp, err := durable.StreamBeside(done.GGUF, 0o666, func(w io.Writer) error {
		return e.file.Write(progress{w, bar}, m.reader(ctx))
	})
	if bar.End(); err != nil {
		return Exported{}, err
	}
	defer os.Remove(temp) // already renamed if all goes well
	if notice == nil {
		notice = func(string) {}
	}
	defer durable.TakeTurn(out)()
	if !m.isExported(ctx, filepath.Base(name), done.GGUF) {
		if err := durable.BackUp(done.GGUF, "it isn't this model", notice); err != nil {
			return Exported{}, err
		}
	}
	if err := e.place(temp, done, notice); err != nil {
		return Exported{}, err
	}
	for _, note := range e.notes {
		notice(note)
	}
	if e.noModelfile != nil {
		done.Modelfile = ""
		notice(fmt.Sprintf("there is no %s, so run the model with llama.cpp: %v", modelfileName, e.noModelfile))
	}
	return done, nil
}

// place gives the GGUF file its name and writes the Modelfile. It keeps any other Modelfile, which the user may have
// edited.
func (e *export) place(temp string, to Exported, notice func(string)) error {
	if !durable.Has(to.Modelfile, e.modelfile) {
		if err := durable.BackUp(to.Modelfile, "it differs from this model's", notice); err != nil {
			return err
		}
	}
	if err := durable.Place(temp, to.GGUF); err != nil || e.modelfile == nil {
		return err
	}
	return durable.Write(to.Modelfile, e.modelfile, 0o666)
}

// isExported reports whether the file at path is an export of m, which could be made again.
func (m *Model) isExported(ctx context.Context, name, path string) bool {
	if _, err := os.Lstat(path); err != nil {
		return false
	}
	return slices.ContainsFunc([]gguf.Type{gguf.BF16, gguf.Q8}, func(matrices gguf.Type) bool {
		e, err := m.newExport(name, matrices)
		return err == nil && durable.HasStream(path, e.file.Size(), func(w io.Writer) error {
			bar := work.Begin(ctx, "comparing with the earlier export", e.file.Size())
			defer bar.End()
			return e.file.Write(progress{w, bar}, m.reader(ctx))
		})
	})
}

// progress counts the bytes that are written.
type progress struct {
	io.Writer
	bar *work.Bar
}

func (p progress) Write(b []byte) (int, error) {
	p.bar.Add(int64(len(b)))
	return p.Writer.Write(b)
}
