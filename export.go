//go:build !js

package shoal

import "context"

// Exported is the result of Trained.ExportGGUF.
type Exported struct {
	GGUF      string // the path of the model
	Modelfile string // the path of the file for `ollama create`, or "" if ollama can't run this model as it is
	Bytes     int64  // of the model
}

// ExportGGUF writes a language model to the folder out, as a GGUF file for llama.cpp and a Modelfile for ollama. An
// adapter is merged into it. It refuses a model that these programs would compute differently, and tells notice, which
// may be nil, about smaller differences and about files that it renames.
func (t *Trained) ExportGGUF(ctx context.Context, out string, notice func(text string)) (Exported, error) {
	done, err := t.model.ExportGGUF(ctx, out, t.DType, notice)
	return Exported(done), err
}

// CheckOllama returns nil if ExportGGUF can write both files, and otherwise the reason why not.
func (t *Trained) CheckOllama() error { return t.model.CheckOllama() }
