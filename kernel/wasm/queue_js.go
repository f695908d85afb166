package wasm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"syscall/js"
)

// queue passes commands to the compute workers, which run them in order. Short commands are batched until the batch is
// full or the goroutine that issues them blocks.
//
// Go learns of progress through fences, commands whose only effect is to send a message. Each half of the command ring
// has at least one, so a wait for room always ends.
type queue struct {
	fail    func(error)
	compute js.Value
	push    js.Value // see web/compute.mjs for these
	put     js.Value
	get     js.Value
	written js.Value // where commands go
	bounce  js.Value // staging buffer for uploads and downloads
	report  js.Func

	slots, chunk int     // commands in the ring, bytes of a chunk
	chunks       []int64 // the command after which a chunk can be used again
	next         int     // the next chunk to use

	issued, fenced, done int64         // command counts: issued, up to the last fence, known to be done
	progress             chan struct{} // capacity 1: done has grown, or the workers have died
	dead                 bool          // no more messages will come
	cancelled            bool

	mu      sync.Mutex // guards batch, which flushIdle also uses
	batch   []byte     // commands not yet passed to JavaScript
	wake    chan struct{}
	flushed chan struct{} // closed when flushIdle has returned
}

const (
	commandWords = 32
	commandBytes = 4 * commandWords
	batchBytes   = 16 * commandBytes
	headWords    = 2 // the command number and the number of parts; arguments follow
)

// command is an instruction for the workers, in 32-bit words (web/layout.mjs).
type command struct {
	words [commandWords]uint32
	n     int
	long  bool // slow enough to send at once instead of batching
}

// Command numbers, with their arguments.
const (
	fence   = iota // address and length of the bytes to read afterwards
	upload         // destination address, source chunk, length
	firstOp        // the first of opNames
)

func newCommand(what, parts int) command {
	return command{words: [commandWords]uint32{uint32(what), uint32(parts)}, n: headWords}
}

func (c command) with(words ...uint32) command {
	c.n += copy(c.words[c.n:], words)
	return c
}

// newQueue wraps compute, the result of openCompute. It reports the workers' faults to fail.
func newQueue(compute js.Value, fail func(error)) *queue {
	q := &queue{
		fail:    fail,
		compute: compute,
		push:    compute.Get("push"), put: compute.Get("put"), get: compute.Get("get"),
		written: compute.Get("commands"), bounce: compute.Get("bounce"),
		slots: compute.Get("slots").Int(), chunk: compute.Get("chunk").Int(),
		chunks:   make([]int64, compute.Get("chunks").Int()),
		progress: make(chan struct{}, 1),
		batch:    make([]byte, 0, batchBytes),
		wake:     make(chan struct{}, 1),
		flushed:  make(chan struct{}),
	}
	q.report = js.FuncOf(func(_ js.Value, args []js.Value) any {
		if len(args) > 2 {
			q.died(args[2].String())
		} else {
			q.onFence(args[0].Int(), args[1].Int())
		}
		return nil
	})
	compute.Call("listen", q.report)
	go q.flushIdle()
	return q
}

// onFence handles a fence's message. done counts finished commands, modulo 2^32. fault is 1 + the failed op, or 0.
func (q *queue) onFence(done, fault int) {
	if fault > 0 {
		q.fail(fmt.Errorf("kernel: %s has failed in a compute worker", opName(fault-1)))
	}
	q.done += int64(int32(uint32(done) - uint32(q.done)))
	q.signal()
}

// died records that a worker has died, so no more messages will come.
func (q *queue) died(why string) {
	q.fail(errors.New("kernel: " + why))
	q.dead = true
	q.signal()
}

func (q *queue) signal() {
	select {
	case q.progress <- struct{}{}:
	default:
	}
}

// add queues c, and waits if the ring is then full.
func (q *queue) add(c command) {
	q.append(c)
	if q.issued-q.fenced >= int64(q.slots/2) {
		q.fence(0, 0)
	}
	for q.issued-q.done >= int64(q.slots)-1 && !q.dead { // there is a fence among these
		q.flush()
		<-q.progress
	}
}

// fence makes the workers report when they reach this point. The n bytes at address can then be read.
func (q *queue) fence(address uint32, n int) {
	q.append(newCommand(fence, 1).with(address, uint32(n)))
	q.fenced = q.issued
}

func (q *queue) append(c command) {
	q.issued++
	q.mu.Lock()
	for _, w := range c.words {
		q.batch = binary.LittleEndian.AppendUint32(q.batch, w)
	}
	n := len(q.batch)
	q.mu.Unlock()
	if n >= batchBytes || c.long {
		q.flush()
	} else if n == commandBytes {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
}

func (q *queue) flush() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batch) > 0 && !q.dead {
		js.CopyBytesToJS(q.written, q.batch)
		q.push.Invoke(len(q.batch) / commandBytes)
	}
	q.batch = q.batch[:0]
}

// flushIdle flushes the batch whenever the goroutine that issues commands blocks. It returns after close.
func (q *queue) flushIdle() {
	defer close(q.flushed)
	for range q.wake {
		q.flush()
	}
}

// wait returns once the first n commands are done, or never will be.
func (q *queue) wait(n int64) {
	if q.done >= n {
		return
	}
	if q.fenced < n {
		q.fence(0, 0)
	}
	q.flush()
	for q.done < n && !q.dead {
		<-q.progress
	}
}

func (q *queue) sync() { q.wait(q.issued) }

// upload copies src to the memory at address, after all commands that are in the queue.
func (q *queue) upload(address uint32, src []byte) {
	for len(src) > 0 && !q.dead {
		n := min(len(src), q.chunk)
		if q.wait(q.chunks[q.next]); q.dead {
			return
		}
		js.CopyBytesToJS(q.bounce, src[:n])
		q.put.Invoke(q.next, n)
		q.add(newCommand(upload, 1).with(address, uint32(q.next), uint32(n)))
		q.chunks[q.next] = q.issued
		q.next = (q.next + 1) % len(q.chunks)
		address += uint32(n)
		src = src[n:]
	}
}

// download fills dst from the memory at address, after all commands.
func (q *queue) download(dst []byte, address uint32) {
	if len(dst) == 0 {
		q.sync()
		return
	}
	q.fence(address, len(dst))
	q.wait(q.issued)
	for len(dst) > 0 && !q.dead {
		n := min(len(dst), q.chunk)
		q.get.Invoke(address, n)
		js.CopyBytesToGo(dst[:n], q.bounce)
		address += uint32(n)
		dst = dst[n:]
	}
}

// cancel makes ops do nothing from now on. Any goroutine may call it.
func (q *queue) cancel() {
	if !q.cancelled && !q.dead {
		q.cancelled = true
		q.compute.Call("cancel")
	}
}

// close ends the workers.
func (q *queue) close() error {
	q.dead = true
	q.signal()
	close(q.wake)
	<-q.flushed
	_, err := await(q.compute.Call("close"))
	q.report.Release()
	q.compute, q.push, q.put, q.get, q.written, q.bounce = js.Null(), js.Null(), js.Null(), js.Null(), js.Null(), js.Null()
	return err
}
