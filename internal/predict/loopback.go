package predict

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync"

	"shoal/fsdp"
	"shoal/internal/version"
	"shoal/peer"
)

// loopback sends a rehearsing peer's data over encrypted streams to other hosts in this process, so that a plan
// includes the CPU cost of networking. The process sends and receives as much as the peer would in a run.
//
// Each simulated receiver gets a connection, with one stream for parameters and one for gradients. Beyond loopbackLanes
// receivers the connections are shared, to keep the plan quick.
type loopback struct {
	hosts []*peer.Host
	lanes map[laneKey]*lane
	life  context.Context
	end   context.CancelFunc
	busy  sync.WaitGroup
}

type laneKey struct {
	number     int // the receiver's rank modulo loopbackLanes
	parameters bool
}

const (
	laneProtocol = "/shoal/1/rehearsal"
	laneHeader   = 52      // size of a chunk header or an acknowledgement, as in a run
	laneChunk    = 1 << 20 // maximum size of a chunk

	loopbackLanes = 8 // for parameters, and again for gradients
)

// newLoopback opens the streams from one rank to the other ranks of a view of the given size.
func newLoopback(ctx context.Context, rank, size int) (_ *loopback, err error) {
	l := &loopback{lanes: map[laneKey]*lane{}}
	l.life, l.end = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			l.Close()
			err = fmt.Errorf("connect this process to itself: %w", err)
		}
	}()
	near, err := l.newHost()
	if err != nil {
		return nil, err
	}
	for i := range min(size, loopbackLanes) {
		if i == rank && size <= loopbackLanes {
			continue
		}
		far, err := l.newHost()
		if err != nil {
			return nil, err
		}
		far.Handle(laneProtocol, receive)
		for _, parameters := range []bool{true, false} {
			conn, err := near.Open(l.life, far.Self(), far.Addrs(), laneProtocol)
			if err != nil {
				return nil, err
			}
			x := &lane{conn: conn, queue: make(chan parcel, 64), sent: make(chan parcel, 64)}
			l.lanes[laneKey{i, parameters}] = x
			l.busy.Go(func() { x.write(l.life) })
			l.busy.Go(func() { x.await(l.life) })
		}
	}
	return l, nil
}

func (l *loopback) newHost() (*peer.Host, error) {
	h, err := peer.New(l.life, peer.Config{Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Version: version.Version})
	if err == nil {
		l.hosts = append(l.hosts, h)
	}
	return h, err
}

// Close closes all streams. carry must not be called afterwards.
func (l *loopback) Close() {
	l.end()
	for _, x := range l.lanes {
		x.conn.Close()
	}
	l.busy.Wait()
	for _, h := range l.hosts {
		h.Close()
	}
}

// carry sends g to each of its receivers. wait blocks until all of them have acknowledged it.
func (l *loopback) carry(g fsdp.Given) (wait func() error) {
	var sent []parcel
	for _, rank := range g.To {
		p := parcel{g.Data, make(chan error, 1)}
		select {
		case l.lanes[laneKey{rank % loopbackLanes, g.Parameters}].queue <- p:
			sent = append(sent, p)
		case <-l.life.Done():
		}
	}
	return func() (err error) {
		for _, p := range sent {
			select {
			case e := <-p.done:
				err = errors.Join(err, e)
			case <-l.life.Done():
				return context.Cause(l.life)
			}
		}
		return err
	}
}

// parcel is the data for one receiver.
type parcel struct {
	data []byte
	done chan error
}

// lane is a stream to one receiver.
type lane struct {
	conn        net.Conn
	queue, sent chan parcel
}

// write sends the queued parcels in chunks. A chunk's header holds its length, the bytes remaining and a checksum.
func (x *lane) write(ctx context.Context) {
	frame := make([]byte, laneHeader+laneChunk)
	for {
		var p parcel
		select {
		case p = <-x.queue:
		case <-ctx.Done():
			return
		}
		select {
		case x.sent <- p:
		case <-ctx.Done():
			return
		}
		for left := p.data; len(left) > 0; {
			n := copy(frame[laneHeader:], left)
			left = left[n:]
			binary.LittleEndian.PutUint32(frame, uint32(n))
			binary.LittleEndian.PutUint64(frame[4:], uint64(len(left)))
			binary.LittleEndian.PutUint32(frame[12:], crc32.Checksum(frame[laneHeader:laneHeader+n], castagnoli))
			if _, err := x.conn.Write(frame[:laneHeader+n]); err != nil {
				x.conn.Close() // await then reports the error
				break
			}
		}
	}
}

// await reads the acknowledgement of each parcel sent.
func (x *lane) await(ctx context.Context) {
	ack := make([]byte, laneHeader)
	for {
		select {
		case p := <-x.sent:
			_, err := io.ReadFull(x.conn, ack)
			p.done <- err
		case <-ctx.Done():
			return
		}
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// receive is the far side of a lane: it checks each chunk, and acknowledges the last one of each parcel.
func receive(_ string, conn net.Conn) {
	defer conn.Close()
	in, header, data := bufio.NewReaderSize(conn, laneHeader), make([]byte, laneHeader), make([]byte, laneChunk)
	for {
		if _, err := io.ReadFull(in, header); err != nil {
			return
		}
		n := min(binary.LittleEndian.Uint32(header), laneChunk)
		if _, err := io.ReadFull(in, data[:n]); err != nil {
			return
		}
		if crc32.Checksum(data[:n], castagnoli) != binary.LittleEndian.Uint32(header[12:]) {
			return
		}
		if binary.LittleEndian.Uint64(header[4:]) == 0 {
			if _, err := conn.Write(header); err != nil {
				return
			}
		}
	}
}
