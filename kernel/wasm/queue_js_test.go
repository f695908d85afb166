package wasm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"syscall/js"
	"testing"
	"time"

	"shoal/kernel"
	"shoal/kernel/internal/arena"
)

// each runs f for every kind of device available here.
func each(t *testing.T, f func(t *testing.T, o Options)) {
	for _, o := range []Options{{Bytes: testBytes}, {Bytes: testBytes, Workers: 3}, {Bytes: testBytes, unshared: true}} {
		t.Run(fmt.Sprintf("workers=%d,unshared=%v", o.Workers, o.unshared), func(t *testing.T) { f(t, o) })
	}
}

func ones(d *Device, n int) kernel.Buffer {
	b := d.Alloc(kernel.Other, kernel.F32, n)
	x := make([]float32, n)
	for i := range x {
		x[i] = 1
	}
	d.Upload(b, kernel.Bytes(x))
	return b
}

// TestOrder checks that commands run in order. It issues more ops than the ring holds, mixed with uploads that
// overwrite the inputs of queued ops.
func TestOrder(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		const n, times, between = 150_000, 50, 30 // an upload is more than one chunk, an op more than one part
		x, one, y := d.Alloc(kernel.Other, kernel.F32, n), ones(d, n), d.Alloc(kernel.Other, kernel.F32, n)
		d.Zero(y)
		values := make([]float32, n)
		want := float32(0)
		for i := range times {
			for j := range values {
				values[j] = float32(i)
			}
			d.Upload(x, kernel.Bytes(values))
			d.Add(y, y, x)
			for range between {
				d.Add(y, y, one)
			}
			want += float32(i) + between
		}
		for i := range values {
			values[i] = 0
		}
		if err := d.Download(kernel.Bytes(values), y); err != nil {
			t.Fatal(err)
		}
		for i, v := range values {
			if v != want {
				t.Fatalf("element %d is %v, want %v", i, v, want)
			}
		}
	})
}

// TestTransfer checks that unaligned data of various lengths survives a round trip.
func TestTransfer(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		r := rand.New(rand.NewPCG(3, 4))
		whole := d.Alloc(kernel.Other, kernel.BF16, 3_000_000)
		for _, n := range []int{0, 1, 2, 1 << 16, 1<<16 + 1, 2_999_990} {
			b := whole.Slice(7, n)
			sent, got := make([]byte, 2*n), make([]byte, 2*n)
			for i := range sent {
				sent[i] = byte(r.Uint32())
			}
			d.Upload(b, sent)
			if err := d.Download(got, b); err != nil || !bytes.Equal(sent, got) {
				t.Fatalf("%d elements: error %v, equal: %v", n, err, bytes.Equal(sent, got))
			}
		}
	})
}

// work queues n products of about 10 ms each. It returns a one-element buffer that counts the finished ones.
func work(d *Device, n int) (count kernel.Buffer) {
	const size = 640
	a, b, c := ones(d, size*size), ones(d, size*size), d.Alloc(kernel.Other, kernel.F32, size*size)
	count = d.Alloc(kernel.Other, kernel.F32, 1)
	d.Zero(count)
	for range n {
		d.MatMul(kernel.NN, c, a, b, size, size, size, false)
		d.Add(count, count, a.Slice(0, 1))
	}
	for _, x := range []kernel.Buffer{a, b, c} {
		d.Free(x)
	}
	return count
}

// TestOthersRun checks that other goroutines run while one waits for the device.
func TestOthersRun(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		ticks, stop, stopped := 0, make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-tick.C:
					ticks++
				case <-stop:
					return
				}
			}
		}()
		start := time.Now()
		for time.Since(start) < 300*time.Millisecond {
			d.Free(work(d, 10))
			if err := d.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		close(stop)
		<-stopped
		if ticks < 10 {
			t.Errorf("%d ticks of 5 ms in %v", ticks, time.Since(start))
		}
	})
}

// TestCancel checks that queued ops are skipped after Cancel, and that Sync returns the reason.
func TestCancel(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		const n = 60
		reason := errors.New("a reason")
		count := work(d, n)
		go d.Cancel(reason) // begins when this goroutine waits
		if err := d.Sync(); err != reason {
			t.Errorf("Sync: %v, want %v", err, reason)
		}
		var done [1]float32
		d.queue.download(kernel.Bytes(done[:]), address(count)) // Download returns no data after Cancel
		if done[0] > n/2 {
			t.Errorf("%v of %d ops were computed", done[0], n)
		}
		if err := d.Download(make([]byte, 4), count); err != reason {
			t.Errorf("Download: %v, want %v", err, reason)
		}
	})
}

// TestFull checks that Alloc can use the whole arena but no more, and that New rejects impossible sizes.
func TestFull(t *testing.T) {
	d := open(t, Options{Bytes: 1 << 20})
	defer d.Close()
	for range 3 {
		b := d.Alloc(kernel.Other, kernel.F32, 1<<18-2*arena.Align)
		d.Zero(b)
		d.Free(b)
	}
	if err := d.Sync(); err != nil {
		t.Fatal(err)
	}
	d.Alloc(kernel.Other, kernel.F32, 1<<18+1)
	if err := d.Sync(); !errors.Is(err, ErrMemory) {
		t.Errorf("Sync: %v, want %v", err, ErrMemory)
	}
	if d, err := New(Options{Bytes: mostBytes}); !errors.Is(err, ErrMemory) {
		t.Errorf("New of all that WebAssembly can address: %v, %v", d, err)
	}
	for _, o := range []Options{{Workers: -1}, {Workers: mostWorkers + 1}, {Bytes: -1}, {Bytes: mostBytes + 1}} {
		if d, err := New(o); err == nil || !strings.HasPrefix(err.Error(), "wasm: ") || errors.Is(err, ErrMemory) {
			t.Errorf("New(%+v): %v, %v", o, d, err)
		}
	}
}

// TestFault checks that a trapping op neither kills a worker nor hangs. It becomes a permanent error that names the op.
func TestFault(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		x := ones(d, 10)
		d.queue.add(newCommand(firstOp+gelu, 2*d.Workers()).with(1<<31, 1000, 1<<31, 1000)) // outside of the memory
		for range 3 {
			d.Add(x, x, x)
			if err := d.Sync(); err == nil || !strings.Contains(err.Error(), "gelu has failed") {
				t.Fatalf("Sync: %v", err)
			}
		}
	})
}

// TestNoSIMD and TestNoPage check that the error says what is missing.
func TestNoSIMD(t *testing.T) {
	api := js.Global().Get("WebAssembly")
	validate := api.Get("validate")
	no := js.FuncOf(func(js.Value, []js.Value) any { return false })
	defer no.Release()
	api.Set("validate", no)
	defer api.Set("validate", validate)
	if d, err := New(Options{}); err == nil || !strings.Contains(err.Error(), "no WebAssembly SIMD") {
		t.Errorf("New: %v, %v", d, err)
	}
}

func TestNoPage(t *testing.T) {
	open := js.Global().Get("shoalCompute")
	js.Global().Set("shoalCompute", js.Undefined())
	defer js.Global().Set("shoalCompute", open)
	if d, err := New(Options{}); err == nil || !strings.Contains(err.Error(), "shoalCompute") {
		t.Errorf("New: %v, %v", d, err)
	}
}

// TestOpenAndClose checks that devices leak no workers, memory or JavaScript values.
func TestOpenAndClose(t *testing.T) {
	const mib = 64
	one := func() {
		d := open(t, Options{Workers: 2, Bytes: mib << 20})
		b := d.Alloc(kernel.Other, kernel.F32, mib<<18-2*arena.Align)
		d.Zero(b)
		if err := d.Sync(); err != nil {
			t.Fatal(err)
		}
		d.MatMul(kernel.NN, b, ones(d, 1), ones(d, 1), 1, 1, 1, false) // a fault, and work that Close cuts off
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		one()
	}
	before := measure()
	for range 20 {
		one()
	}
	flat := func(u usage) bool {
		return u.workers <= before.workers && u.values <= before.values && u.mib <= before.mib+mib
	}
	after := measure()
	tick := time.NewTicker(20 * time.Millisecond) // the engine drops memory between two tasks
	defer tick.Stop()
	for i := 0; i < 100 && !flat(after); i++ {
		<-tick.C
		after = measure()
	}
	if !flat(after) {
		t.Errorf("before %+v, after 20 devices of %d MiB %+v", before, mib, after)
	}
}

// usage is what devices may leave behind.
type usage struct {
	workers int // in Node, all threads
	values  int // JavaScript values referenced from Go
	mib     int // the process's resident memory; Node only
}

func measure() usage {
	for range 3 { // finalizers let go of JavaScript's values
		runtime.GC()
		runtime.Gosched()
	}
	u := usage{values: js.Global().Call("testValues").Int()}
	if w := js.Global().Get("testWorkers"); w.Type() == js.TypeFunction {
		u.workers = w.Invoke().Int()
		return u
	}
	js.Global().Call("gc")
	threads, _ := os.ReadDir("/proc/self/task")
	u.workers = len(threads)
	u.mib = js.Global().Get("process").Call("memoryUsage").Get("rss").Int() >> 20
	return u
}

// TestFlat checks that after warm-up, steps don't accumulate JavaScript values or fragment the arena.
func TestFlat(t *testing.T) {
	each(t, func(t *testing.T, o Options) {
		d := open(t, o)
		defer d.Close()
		x := make([]byte, 4<<16)
		step := func() {
			a, b := d.Alloc(kernel.Other, kernel.F32, 1<<16), d.Alloc(kernel.Activations, kernel.F32, 1<<16)
			d.Upload(a, x)
			for range 50 {
				d.Add(b, a, a)
			}
			if err := d.Download(x, b); err != nil {
				t.Fatal(err)
			}
			d.Free(a)
			d.Free(b)
		}
		for range 20 {
			step()
		}
		before, holes := measure().values, d.arena.Holes()
		for range 200 {
			step()
		}
		if after := measure().values; after > before+5 || d.arena.Holes() != holes {
			t.Errorf("%d values of JavaScript and %d holes, then %d and %d", before, holes, after, d.arena.Holes())
		}
	})
}

// BenchmarkOp measures what an op costs the calling goroutine.
func BenchmarkOp(b *testing.B) {
	d := open(b, Options{Bytes: testBytes})
	defer d.Close()
	x := ones(d, 16)
	b.ReportAllocs()
	for b.Loop() {
		d.Add(x, x, x)
	}
	if err := d.Sync(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkSync measures an op plus the round trip to the worker.
func BenchmarkSync(b *testing.B) {
	for _, o := range []Options{{Bytes: testBytes}, {Bytes: testBytes, unshared: true}} {
		b.Run(fmt.Sprintf("unshared=%v", o.unshared), func(b *testing.B) {
			d := open(b, o)
			defer d.Close()
			x := ones(d, 16)
			for b.Loop() {
				d.Add(x, x, x)
				if err := d.Sync(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkTransfer measures uploading and downloading one mebibyte.
func BenchmarkTransfer(b *testing.B) {
	d := open(b, Options{Bytes: testBytes})
	defer d.Close()
	x := make([]byte, 1<<20)
	y := d.Alloc(kernel.Other, kernel.F32, 1<<18)
	b.SetBytes(2 << 20)
	for b.Loop() {
		d.Upload(y, x)
		if err := d.Download(x, y); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkParts measures a helper's overhead, using a tiny op in two parts.
func BenchmarkParts(b *testing.B) {
	for workers := 1; workers <= 2; workers++ {
		b.Run(fmt.Sprint(workers), func(b *testing.B) {
			d := open(b, Options{Bytes: testBytes, Workers: workers})
			defer d.Close()
			x := ones(d, 4096)
			for b.Loop() {
				d.queue.add(newCommand(firstOp+add, workers).buffers(x, x, x))
			}
			if err := d.Sync(); err != nil {
				b.Fatal(err)
			}
		})
	}
}
