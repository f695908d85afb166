package base

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"shoal/fsdp"
	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/work"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
)

func matrix(name string, rows, cols int) model.Param {
	return model.Param{Name: name, Shape: []int{rows, cols}}
}

var (
	embedding = model.BaseTensor{Param: matrix("embedding", piece/64+3, 64)}
	head      = model.BaseTensor{Param: matrix("head", 150, 64)}
	norm      = model.BaseTensor{Param: model.Param{Name: "norm", Shape: []int{64}}}
	linears   = []model.BaseTensor{
		{Param: matrix("linear", 20, 30), Linear: true},
		{Param: matrix("conv1d", 35, 17), Linear: true, Transposed: true},
		{Param: matrix("aligned", 96, 128), Linear: true},
	}
	tensors = append([]model.BaseTensor{embedding, head, norm}, linears...)
	parent  = &data.Parent{Name: "tiny", Files: data.Identity{Files: []data.File{{Name: "model.safetensors"}}}}
)

// network has only stages.
type network struct{ model.Model }

func (network) Stages() []model.Stage {
	return []model.Stage{{Base: []model.BaseTensor{embedding}}, {Base: linears}, {Base: []model.BaseTensor{head, norm}}}
}

func read(name string, first int, dst []float32) error {
	ref.FillUniform(dst, ref.Hash64(1, name), first, 1)
	return nil
}

func unreadable(string, int, []float32) error { return errors.New("the model's files were read") }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func converted(t *testing.T, form Form, read Read, o Options) *Store {
	t.Helper()
	s := New(network{}, form)
	t.Cleanup(s.Close)
	if err := s.Convert(t.Context(), read, o); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestValuesAreCloseToTheFiles(t *testing.T) {
	for form, limits := range map[Form][2]float64{FP32: {0, 0}, BF16: {1.0 / 512, 1.0 / 512}, NF4: {1.0 / 512, 0.17}} {
		for _, tensor := range append(linears[:2:2], embedding) {
			got, stored, limit := must(form.Values(tensor, read)), make([]float32, tensor.Len()), limits[0]
			if read(tensor.Name, 0, stored); tensor.Linear {
				limit = limits[1]
			}
			worst := 0.0
			for i, want := range stored {
				if rows, cols := tensor.Shape[0], tensor.Shape[1]; tensor.Transposed {
					i = i%cols*rows + i/cols
				}
				worst = max(worst, math.Abs(float64(got[i]-want)))
			}
			if worst > limit || worst < limit/2 {
				t.Errorf("%s as %s: the largest error is %g, want nearly %g", tensor.Name, form, worst, limit)
			}
		}
	}
}

// results uses each tensor as a layer would, and returns all that comes out.
func results(dev kernel.Device, open func(model.BaseTensor) (kernel.Buffer, error)) (all []float32, err error) {
	c := model.NewCtx(dev, model.DeviceBatch{})
	random := func(n int) kernel.Buffer {
		x := make([]float32, n)
		ref.FillUniform(x, 2, 0, 1)
		return c.Constant(x)
	}
	keep := func(b kernel.Buffer) {
		all = append(all, make([]float32, b.Len)...)
		err = errors.Join(err, dev.Download(kernel.Bytes(all[len(all)-b.Len:]), b))
	}
	defer c.EndCall()
	failed := model.WithBase(dev, model.Stage{Base: tensors}, open, nil, func(p []kernel.Buffer) {
		ids, y := c.TempOf(kernel.I32, 4), c.Temp(4*64)
		dev.Upload(ids, kernel.Bytes([]int32{7, -1, piece/64 + 2, piece/64 + 3}))
		c.Embedding(y, p[0], ids, 4, 64)
		keep(y)
		keep(p[2])
		for i, t := range tensors {
			if !t.Linear && t.Name != "head" {
				continue
			}
			out, in := t.Shape[0], t.Shape[1]
			if t.Transposed {
				out, in = in, out
			}
			for _, accumulate := range []bool{false, true} {
				y, dx := random(3*out), random(3*in)
				c.MatMul(kernel.NT, y, random(3*in), p[i], 3, out, in, accumulate)
				c.MatMul(kernel.NN, dx, y, p[i], 3, in, out, accumulate)
				keep(y)
				keep(dx)
			}
		}
	})
	return all, errors.Join(failed, err)
}

// plain returns the results for tensors that are whole and in float32.
func plain(form Form) []float32 {
	dev := ref.New()
	return must(results(dev, func(t model.BaseTensor) (kernel.Buffer, error) {
		return dev.Share(kernel.F32, kernel.Bytes(must(form.Values(t, read)))), nil
	}))
}

func sameResults(t *testing.T, what string, s *Store, want []float32) {
	t.Helper()
	dev := ref.New()
	if got, err := results(dev, s.On(dev).Open); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s, %s: the results differ; error %v", s.form, what, err)
	}
}

// apart is a device with memory of its own, as in a tab.
type apart struct{ kernel.Device }

func (apart) Share(kernel.DType, []byte) kernel.Buffer { return kernel.Buffer{} }

// Neither the cache, nor slices, nor the room on the host or on a GPU changes a bit, and no room is exceeded.
func TestSameBitsFromEverywhere(t *testing.T) {
	defer func(host, gpu int) { sliceElements, gpuSliceElements = host, gpu }(sliceElements, gpuSliceElements)
	sliceElements, gpuSliceElements = 64*64, 128*64
	for _, form := range []Form{FP32, BF16, NF4} {
		want, all, folder := plain(form), New(network{}, form).Size(), cache.At(t.TempDir())
		for _, o := range []Options{{}, {Room: all / 2}, {Room: all}, {Cache: folder}, {Room: all, Cache: folder}} {
			o.Parent = parent
			s, dev := converted(t, form, read, o), ref.New()
			if held := s.Held(); held > o.Room || (held == all) != (o.Room == all) || s.Fits() != (o.Room > 0) {
				t.Errorf("%s in %d bytes: %d of %d are held; it fits: %v", form, o.Room, held, all, s.Fits())
			}
			gpu := s.OnGPU(dev, o.Room)
			for i, l := range []*Loader{s.On(ref.New()), s.On(apart{ref.New()}), gpu, gpu} {
				if got, err := results(l.dev, l.Open); err != nil || !slices.Equal(got, want) {
					t.Errorf("%s with %+v: loader %d gives other results; error %v", form, o, i, err)
				}
				if peak, most := l.dev.Meter().Peak(kernel.Gathered), 2*l.OpenBytes(); peak > most { // two stages are open
					t.Errorf("%s: loader %d took %d bytes, want at most %d", form, i, peak, most)
				}
			}
			pinned, leaked := dev.Meter().Live(kernel.Other), dev.Meter().Live(kernel.Gathered)
			if pinned > o.Room || (pinned == 0) != (o.Room == 0) || leaked != 0 {
				t.Errorf("%s in %d bytes: %d are pinned and %d leaked", form, o.Room, pinned, leaked)
			}
		}
	}
}

func TestOnlyWhatDoesNotFitIsReadAgain(t *testing.T) {
	var broken atomic.Bool
	flaky := func(name string, first int, dst []float32) error {
		if broken.Load() {
			return unreadable(name, first, dst)
		}
		return read(name, first, dst)
	}
	all := New(network{}, BF16).Size()
	for room, fails := range map[int64]string{0: "norm", all / 2: "embedding", all: ""} {
		broken.Store(false)
		s, dev := converted(t, BF16, flaky, Options{Room: room}), ref.New()
		broken.Store(true)
		if _, err := results(dev, s.On(dev).Open); (err == nil) != (fails == "") ||
			err != nil && !strings.Contains(err.Error(), "read "+fails) {
			t.Errorf("in %d bytes: error %v, want one about %q", room, err, fails)
		}
	}
}

// image returns the path of the only image in a cache.
func image(t *testing.T, c *cache.Cache) (path string) {
	t.Helper()
	filepath.WalkDir(c.Folder(), func(p string, d fs.DirEntry, _ error) error {
		if !d.IsDir() && filepath.Ext(p) == "" {
			path = p
		}
		return nil
	})
	return path
}

func TestConvertsOnce(t *testing.T) {
	o := Options{Cache: cache.At(t.TempDir()), Parent: parent}
	first, second := converted(t, NF4, read, o), converted(t, NF4, unreadable, o)
	sameResults(t, "from the cache", second, plain(NF4))
	uncached := converted(t, NF4, read, Options{Parent: parent})
	for _, s := range []*Store{second, uncached} {
		if differs := first.Manifest().Compare(s.Manifest().Identity); differs != "" {
			t.Error(differs)
		}
	}
	other := *parent
	other.Files.Files = []data.File{{Name: "model.safetensors", Root: data.Hash{1}}}
	for form, p := range map[Form]*data.Parent{NF4: &other, BF16: parent} {
		if o.Parent = p; New(network{}, form).Convert(t.Context(), unreadable, o) == nil {
			t.Errorf("%s of %v was taken from the cache", form, p.Files.Files)
		}
	}
}

func TestDamagedImageIsMadeAgain(t *testing.T) {
	o, want, r := Options{Cache: cache.At(t.TempDir()), Parent: parent}, plain(NF4), rand.New(rand.NewPCG(4, 3))
	first := converted(t, NF4, read, o)
	first.Close()
	path := image(t, o.Cache)
	whole := must(os.ReadFile(path))
	for i := range 12 {
		damaged, at := slices.Clone(whole), r.IntN(len(whole))
		if i%3 == 0 { // in the trailer
			at = len(whole) - 1 - r.IntN(int(trailerSize(first.Size())))
		}
		if damaged[at] ^= 1 << r.IntN(8); i%4 == 1 {
			damaged = damaged[:at]
		}
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		s := converted(t, NF4, read, o)
		sameResults(t, "after damage", s, want)
		if s.Close(); !slices.Equal(must(os.ReadFile(path)), whole) {
			t.Fatalf("damage at byte %d is still in the cache", at)
		}
	}
}

func TestImageCutWhileInUse(t *testing.T) {
	o := Options{Room: math.MaxInt64, Cache: cache.At(t.TempDir()), Parent: parent}
	s, dev := converted(t, BF16, read, o), must(cpu.New(cpu.Config{Threads: 2}))
	defer dev.Close()
	w := must(s.On(dev).Open(linears[2]))
	if s.file.mapped == nil {
		t.Skip("files aren't mapped here")
	}
	if err := os.Truncate(image(t, o.Cache), 100); err != nil {
		t.Fatal(err)
	}
	dev.MatMul(kernel.NT, dev.Alloc(kernel.Other, kernel.F32, 96), dev.Alloc(kernel.Other, kernel.F32, 128), w,
		1, 96, 128, false)
	if err := dev.Sync(); err == nil || !strings.Contains(err.Error(), "was it cut") {
		t.Errorf("the product: %v", err)
	}
	if _, err := s.On(dev).Open(norm); err == nil || !strings.Contains(err.Error(), "was changed while it was in use") {
		t.Errorf("the next tensor: %v", err)
	}
}

// A peer that has fetched the image computes the same, and serves it in turn, wherever it keeps it.
func TestFetch(t *testing.T) {
	from, want := converted(t, NF4, read, Options{Parent: parent}), plain(NF4)
	m, folder := from.Manifest(), cache.At(t.TempDir())
	for _, o := range []Options{{Cache: folder}, {Room: from.Size()}, {}} {
		s := New(network{}, NF4)
		defer s.Close()
		if o.Parent = parent; !s.Accepts(m.Identity) || New(network{}, BF16).Accepts(m.Identity) {
			t.Fatal("the wrong store accepts the image")
		}
		if err := s.Fetch(t.Context(), m, from, o); err != nil || s.NeedsPeers() != (o.Cache == nil && o.Room == 0) {
			t.Fatalf("%+v: error %v; it needs peers: %v", o, err, s.NeedsPeers())
		}
		sameResults(t, "fetched", s, want)
		from = s
	}
	o := Options{Cache: folder, Parent: parent}
	found := New(network{}, NF4)
	defer found.Close()
	if !found.Find(t.Context(), &m.Identity, o) {
		t.Error("the fetched image isn't in the cache")
	}
	if New(network{}, NF4).Convert(t.Context(), unreadable, o) == nil {
		t.Error("what other peers have sent was taken for this machine's files")
	}
	if other := data.BaseManifest(m.Files[0].Size, nil); New(network{}, NF4).Find(t.Context(), &other.Identity, o) {
		t.Error("another image was found")
	}
}

// counting is a source of chunks that notes which were read.
type counting struct {
	data.ChunkSource
	read map[int]bool
}

func (c counting) Chunk(ctx context.Context, i int) ([]byte, error) {
	c.read[i] = true
	return c.ChunkSource.Chunk(ctx, i)
}

// A member of a pipeline fetches and keeps only its stages, and drops those that go to another.
func TestInParts(t *testing.T) {
	from, want := converted(t, NF4, read, Options{Parent: parent}), plain(NF4)
	first, middle := []bool{true, false, false}, []bool{false, true, false}
	for _, folder := range []*cache.Cache{nil, cache.At(t.TempDir())} {
		o := Options{Room: from.Size(), Cache: folder, Parent: parent, InParts: true}
		fetched, source := New(network{}, NF4), counting{from, map[int]bool{}}
		chunks := func([]int) data.ChunkSource { return source }
		if err := fetched.FetchInParts(t.Context(), from.Manifest(), chunks, o); err != nil {
			t.Fatal(err)
		}
		for _, s := range []*Store{fetched, converted(t, NF4, read, o)} {
			for i, duty := range []fsdp.Duty{{Computed: middle, Spare: middle}, {Computed: middle, Spare: first},
				{Computed: first, Spare: first}} {
				if err := s.On(nil).Keep(t.Context(), duty, func() {}); err != nil {
					t.Fatal(err)
				}
				held, all := s.PartSize(duty)
				if s == fetched && folder == nil {
					held = all
				}
				if s.Held() != held || s == fetched && source.read[0] != (i > 0) {
					t.Errorf("%v: %d bytes are held, want %d; the chunks %v were read", duty, s.Held(), held, source.read)
				}
			}
			sameResults(t, "in parts", s, want)
		}
	}
}

func TestStoppedConversionLeavesNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ctx = work.With(ctx, func(string, int64, int64) { cancel() })
	o := Options{Cache: cache.At(t.TempDir()), Parent: parent}
	if err := New(network{}, NF4).Convert(ctx, read, o); !errors.Is(err, context.Canceled) || image(t, o.Cache) != "" {
		t.Errorf("error %v; the cache has %q", err, image(t, o.Cache))
	}
}

// cutOff is a source that fails from one chunk on, and notes which ones it has served.
type cutOff struct {
	*Store
	from   int
	served map[int]bool
}

func (c *cutOff) Chunk(ctx context.Context, i int) ([]byte, error) {
	if i >= c.from {
		return nil, errors.New("the network is gone")
	}
	c.served[i] = true
	return c.Store.Chunk(ctx, i)
}

func TestEarlierStoreSavesTheDownload(t *testing.T) {
	from, want := converted(t, FP32, read, Options{Parent: parent}), plain(FP32)
	zeros := converted(t, FP32, func(string, int, []float32) error { return nil }, Options{Parent: parent})
	all, whole := chunksIn(from.Size()), from.Size()
	var s *Store
	for _, c := range []struct {
		name        string
		from        *Store
		room        int64
		cut, chunks int
	}{
		{"another model", zeros, whole, all, all},
		{"cut off within a tensor", from, whole, 2, 2},
		{"the rest", from, whole, all, all},
		{"after a pause", from, whole, all, 0},
		{"with less room", from, whole / 2, all, 0},
	} {
		source, o := &cutOff{c.from, c.cut, map[int]bool{}}, Options{Room: c.room, Earlier: s}
		s = New(network{}, FP32)
		err := s.FetchInParts(t.Context(), c.from.Manifest(), func([]int) data.ChunkSource { return source }, o)
		if (err != nil) != (c.cut < all) || len(source.served) != c.chunks || s.Held() > c.room {
			t.Fatalf("%s: error %v, %d chunks, %d bytes held", c.name, err, len(source.served), s.Held())
		}
		if err == nil && c.from == from {
			sameResults(t, c.name, s, want)
		}
	}
}
