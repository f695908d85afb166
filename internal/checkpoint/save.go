package checkpoint

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"shoal/fsdp"
	"shoal/internal/durable"
	"shoal/internal/safetensors"
	"shoal/internal/sysinfo"
	"shoal/report"
)

// Saver writes one member's part of each checkpoint to a folder. Only the engine's goroutine may use it.
type Saver struct {
	Dir    string
	Run    Run
	Layout *fsdp.Layout      // for SaveHeld and Finish
	Keep   int               // how many of the checkpoints that were asked for to keep
	Frugal bool              // never take more than half of the disk's free space
	Notice func(text string) // warns the user; of several failures in a row, only the first is reported
	Wrote  func()            // called for each piece written; may be nil

	// Unasked reports whether only the clock calls for the checkpoint of a step. It may be nil.
	Unasked func(step int) bool
	// Holder, if set, lets Finish add this member's backups to a checkpoint whose other files are elsewhere.
	Holder Holder

	tag     string // identifies this member in its file names
	failing bool
}

var _ fsdp.Saver = (*Saver)(nil)

// prefix holds the prefix of tensor names for each State.
var prefix = [...]string{fsdp.Params: "params:", fsdp.AdamM: "m:", fsdp.AdamV: "v:", fsdp.BestParams: "best:"}

// Prefixes of metadata keys, and other names.
const (
	firstKey = "first:"      // + piece name: the piece's offset in its tensor
	ofKey    = "of:"         // + piece name: the name of its tensor, if that differs
	hashKey  = "hash:"       // + step: the state hash after that step
	evalKey  = "evaluations" // a JSON list of fsdp.Evaluation
	storyKey = "story"       // fsdp.Part.Story
	lossName = "loss"

	tagLetters = 8 // 40 random bits
)

func newTag() string { return strings.ToLower(rand.Text()[:tagLetters]) }

// Save writes this member's files, one for each unit. After a view change other members save the same step again, while
// a removed member may still be writing. So each member uses unique file names, and files that the manifest doesn't
// list are removed later.
func (s *Saver) Save(p *fsdp.Part) ([]fsdp.SavedFile, error) {
	if s.tag == "" {
		s.tag = newTag()
	}
	if err := s.begin(p.Step); err != nil {
		return nil, err
	}
	return s.write(p, s.tag)
}

// begin creates a step's folder, and marks it if nobody has asked for it.
func (s *Saver) begin(step int) error {
	dir := stepFolder(s.Dir, step)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	if s.Unasked != nil && s.Unasked(step) {
		return writeFile(filepath.Join(dir, unaskedFile), nil)
	}
	return nil
}

func (s *Saver) write(p *fsdp.Part, tag string) ([]fsdp.SavedFile, error) {
	var size int64
	for i := range p.Units {
		for j, piece := range p.Units[i].Pieces {
			size += 4 * int64(piece.N) * int64(len(p.Units[i].States(j)))
		}
	}
	if err := checkRoom(s.Dir, size); s.Frugal && err != nil {
		return nil, err
	}
	dir := stepFolder(s.Dir, p.Step)
	var files []fsdp.SavedFile
	add := func(name string, write func(path string) error) error { return addFile(&files, dir, name, write) }
	for i := range p.Units {
		u := &p.Units[i]
		name := fmt.Sprintf("unit-%04d.rank-%02d.%s.safetensors", u.Unit, p.Rank, tag)
		err := add(name, func(path string) error { return s.writeUnit(path, u) })
		if err != nil {
			return nil, err
		}
	}
	if p.History {
		if err := add("history."+tag+".safetensors", func(path string) error { return writeHistory(path, p) }); err != nil {
			return nil, err
		}
	}
	return files, durable.SyncFolder(s.Dir)
}

// checkRoom returns an error if size bytes would take more than half of the free space in dir.
func checkRoom(dir string, size int64) error {
	if free, ok := sysinfo.FreeBytes(dir); ok && size > free/2 {
		return fmt.Errorf("it needs %s, which is more than half of the %s that are free in %s",
			report.Bytes(size), report.Bytes(free), dir)
	}
	return nil
}

// addFile writes a file in dir, and adds its length and hash to files.
func addFile(files *[]fsdp.SavedFile, dir, name string, write func(path string) error) error {
	path := filepath.Join(dir, name)
	if err := write(path); err != nil {
		return err
	}
	f, err := hashFile(context.Background(), path)
	f.Name = name
	*files = append(*files, f)
	return err
}

// writeUnit writes this member's shard of a unit. A tensor may have several pieces in it. The first takes the tensor's
// name, and later ones add a number.
func (s *Saver) writeUnit(path string, u *fsdp.UnitPart) error {
	var tensors []safetensors.Tensor
	var names []string // one for each piece
	count, metadata := map[string]int{}, map[string]string{}
	for i, p := range u.Pieces {
		name := p.Name
		if count[p.Name]++; count[p.Name] > 1 {
			name = fmt.Sprintf("%s#%d", p.Name, count[p.Name])
			metadata[ofKey+name] = p.Name
		}
		names = append(names, name)
		metadata[firstKey+name] = strconv.Itoa(p.First)
		for _, s := range u.States(i) {
			tensors = append(tensors, safetensors.Tensor{Name: prefix[s] + name, DType: safetensors.F32, Shape: []int{p.N}})
		}
	}
	w, err := safetensors.Create(path, tensors, metadata)
	if err != nil {
		return err
	}
	defer w.Abort()
	for i, p := range u.Pieces {
		for _, state := range u.States(i) {
			err := u.Values(i, state, func(at int, data []byte) error {
				if s.Wrote != nil {
					s.Wrote()
				}
				return w.WriteAt(prefix[state]+names[i], at-p.First, data)
			})
			if err != nil {
				return err
			}
		}
	}
	return w.Close()
}

func writeHistory(path string, p *fsdp.Part) error {
	metadata := map[string]string{}
	for _, h := range p.StepHashes {
		metadata[hashKey+strconv.Itoa(h.Step)] = h.Hash.String()
	}
	if len(p.Evaluations) > 0 {
		text, err := json.Marshal(p.Evaluations)
		if err != nil {
			return err
		}
		metadata[evalKey] = string(text)
	}
	if len(p.Story) > 0 {
		metadata[storyKey] = string(p.Story)
	}
	losses := safetensors.Tensor{Name: lossName, DType: safetensors.F64, Shape: []int{len(p.Losses)}}
	w, err := safetensors.Create(path, []safetensors.Tensor{losses}, metadata)
	if err != nil {
		return err
	}
	defer w.Abort()
	const chunk = 1 << 13
	var b []byte
	for at := 0; at < len(p.Losses); at += chunk {
		b = b[:0]
		for _, x := range p.Losses[at:min(len(p.Losses), at+chunk)] {
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(x))
		}
		if err := w.WriteAt(lossName, at, b); err != nil {
			return err
		}
	}
	return w.Close()
}

// hashFile returns the length and hash of a file.
func hashFile(ctx context.Context, path string) (out fsdp.SavedFile, err error) {
	f, err := os.Open(path)
	if err != nil {
		return out, err
	}
	defer f.Close()
	h := sha256.New()
	if out.Bytes, err = io.CopyBuffer(h, untilDone{ctx, f}, make([]byte, 1<<16)); err != nil {
		return out, fmt.Errorf("read %s: %w", path, err)
	}
	h.Sum(out.SHA256[:0])
	return out, nil
}

// untilDone is a reader that fails once its context ends.
type untilDone struct {
	ctx context.Context
	r   io.Reader
}

func (u untilDone) Read(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.r.Read(p)
}

// Manifest returns the hash of a checkpoint's manifest, for fsdp.Decider.
func (s *Saver) Manifest(saved *fsdp.Saved) (string, error) { return ManifestHash(s.Run, saved) }

// ManifestHash returns the hash that the manifest of this checkpoint will have.
func ManifestHash(run Run, saved *fsdp.Saved) (string, error) {
	_, hash, err := newManifest(run, saved).encode()
	return hash, err
}

// Finish completes a checkpoint by writing its manifest, and removes older ones. If the checkpoint failed, it removes
// the files instead. A Holder that has the whole state ends up with a whole checkpoint either way.
func (s *Saver) Finish(saved *fsdp.Saved) {
	s.tag = "" // a pause may save this step again after its evaluation, and must not overwrite these files
	step := saved.Position.Step
	if saved.Failed != "" {
		s.abandon(step, saved.Failed)
		return
	}
	err := s.seal(saved)
	if err == nil && s.Holder != nil {
		_, err = s.savePart(s.Holder, true)
	}
	if err != nil {
		s.tell(step, err.Error()) // the next checkpoint or the next start removes the partial one
		return
	}
	s.failing = false
	s.tidyUp(step)
}

func (s *Saver) abandon(step int, why string) {
	if s.Holder != nil {
		if _, all := s.Holder.Holds(); all {
			if whole, _ := s.SaveHeld(s.Holder); whole { // if not, the first failure says enough
				s.tidyUp(step)
				return
			}
		}
	}
	if err := forget(s.Dir, step); err != nil {
		why += "; what is left of it in " + s.Dir + " can't be removed: " + err.Error()
	}
	s.tell(step, why)
}

func (s *Saver) tidyUp(step int) {
	if err := prune(s.Dir, step, s.Keep); err != nil {
		s.Notice("an old checkpoint was not removed: " + err.Error())
	}
}

// Forget removes the files of a checkpoint that failed on this peer.
func (s *Saver) Forget(step int) { _ = forget(s.Dir, step) } // leftovers are partial, so nobody reads them

func (s *Saver) tell(step int, why string) {
	if !s.failing {
		s.Notice(fmt.Sprintf("the checkpoint of step %d was not saved, but training continues: %s", step, why))
	}
	s.failing = true
}

func (s *Saver) seal(saved *fsdp.Saved) error {
	text, hash, err := newManifest(s.Run, saved).encode()
	if err != nil {
		return err
	}
	if hash != saved.Manifest {
		return fmt.Errorf("its manifest has hash %.12s, the log says %.12s (another version of shoal?)", hash, saved.Manifest)
	}
	dir := stepFolder(s.Dir, saved.Position.Step)
	if marked(dir, partsFile) && isWhole(dir, saved.Position.Step) { // this manifest may list files that are elsewhere
		return nil
	}
	if err := s.begin(saved.Position.Step); err != nil { // this member may have had nothing to save
		return err
	}
	return writeFile(filepath.Join(dir, manifestFile), text)
}

// forget removes a checkpoint unless it is complete or has parts. Other members may have finished it in another view.
func forget(dir string, step int) error {
	path := stepFolder(dir, step)
	if m, _, err := readManifest(path, step); err == nil {
		return tidy(path, m)
	}
	if len(readParts(path, step)) > 0 {
		return nil
	}
	return durable.RemoveOwn(path, inStep)
}
