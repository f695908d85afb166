package predict

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/pretrained"
	"shoal/internal/task"
)

// Downloads is the most bytes of the parent that any joining peer fetches before the first step.
type Downloads struct {
	Parent           string // its name
	NoWeights        bool   // its folder has none yet
	Sharded, Islands int64
}

// Downloaded returns the downloads of peers with these views. Of the parent's weights, it reads only the headers.
func Downloaded(t *task.Task, views []fsdp.View) (d Downloads, err error) {
	if t.Run.Model.From == "" {
		return d, nil
	}
	parent, err := task.FindParent(t.Run.Model.From)
	if err != nil {
		return d, err
	}
	network, err := task.BuildModel(t.Run.Model)
	if err != nil {
		return d, err
	}
	folder, layout := os.DirFS(parent.Path), t.Layout()
	var w *pretrained.Weights
	if !parent.IsCheckpoint() {
		w, err = pretrained.Open(folder, network, pretrained.Options{Classes: t.Classes})
		if d.NoWeights = errors.Is(err, pretrained.ErrNoWeights); err == nil {
			defer w.Close()
		} else if !d.NoWeights {
			return d, fmt.Errorf("%s: %w", parent.Path, err)
		}
	}
	common, width := t.Base.Size(), int64(4) // every peer needs the base, the tokenizer and the like
	if t.ParentChunks != nil {
		for _, f := range t.ParentChunks.Manifest().Files {
			common += f.Size // of an adapter that is trained further, at most
		}
	}
	if declared := pretrained.DeclaredType(folder); declared == "bfloat16" || declared == "float16" {
		width = 2
	}
	if d.Parent, d.Islands = parent.Name, common; t.Base == nil {
		d.Islands += 4 * int64(layout.Parameters()) // the start of the first round
	}
	for _, v := range views[1:] {
		own := int64(0)
		switch {
		case t.Base != nil:
			_, own = t.BasePart(v)
			own -= t.Base.Size()
		case w != nil:
			own = heldChunks(folder, w, layout, &v)
		default:
			task.EachHeld(layout, &v, func(_ string, _, n int) { own += width * int64(n) })
		}
		d.Sharded = max(d.Sharded, common+own)
	}
	return d, nil
}

// heldChunks returns the bytes of the chunks of weights that the member with view v reads.
func heldChunks(folder fs.FS, w *pretrained.Weights, layout *fsdp.Layout, v *fsdp.View) (sum int64) {
	files := map[string]map[int64]bool{}
	task.EachHeld(layout, v, func(name string, first, n int) {
		file, offset, size := w.Locate(name, first, n)
		if files[file] == nil {
			files[file] = map[int64]bool{0: true} // the header
		}
		for i := offset / data.ChunkSize; i*data.ChunkSize < offset+size; i++ {
			files[file][i] = true
		}
	})
	for file, chunks := range files {
		if info, err := fs.Stat(folder, file); err == nil { // a new classifier is in no file
			for i := range chunks {
				sum += min(data.ChunkSize, info.Size()-i*data.ChunkSize)
			}
		}
	}
	return sum
}
