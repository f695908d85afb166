package integration

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"shoal"
	"shoal/fsdp"
	"shoal/swarm"
	"shoal/swarm/wire"
)

// Field positions in an encoded Ready.
const (
	readyStep    = 0
	readySamples = 1
	readyFinite  = 4
	readyMax     = 5
	readyCost    = 9
	readyAudit   = 13
	readyRow     = 16
)

// lie is a way to misbehave. Each function that is set changes what a peer sends.
type lie struct {
	ready   func(fields []any) (told bool)
	give    func(parts [][]byte, count *int)
	params  func(mine []byte)
	control func(beside *wire.Control) *wire.Control
}

// liar makes a peer repeat a lie for as long as on is set.
type liar struct {
	lie
	on   atomic.Bool
	once sync.Once
	told func(time.Time) // called the first time
}

func (l *liar) tell() { l.once.Do(func() { l.told(time.Now()) }) }

func (l *liar) install(c *shoal.Config) {
	hooksOf(c).WrapComm = func(c fsdp.TimedComm) fsdp.Comm { return lyingComm{c, l} }
	if l.control != nil {
		hooksOf(c).WrapTransport = func(t swarm.Transport) swarm.Transport { return lyingTransport{t, l} }
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type lyingComm struct {
	fsdp.TimedComm
	*liar
}

func (c lyingComm) Ready(payload []byte) error {
	var fields []any
	if c.on.Load() && c.ready != nil && cbor.Unmarshal(payload, &fields) == nil && c.ready(fields) {
		payload = must(cbor.Marshal(fields))
		c.tell()
	}
	return c.TimedComm.Ready(payload)
}

func (c lyingComm) Give(ctx context.Context, kind fsdp.Kind, tag uint32, parts [][]byte, count int) func() error {
	if c.on.Load() && c.give != nil {
		c.give(parts, &count)
		c.tell()
	}
	return c.TimedComm.Give(ctx, kind, tag, parts, count)
}

func (c lyingComm) AllGather(ctx context.Context, tag uint32, width int, mine []byte, takes []bool,
	parts [][]byte) (wait, given func() error) {
	if c.on.Load() && c.params != nil && len(mine) > 0 {
		mine = bytes.Clone(mine)
		c.params(mine)
		c.tell()
	}
	return c.TimedComm.AllGather(ctx, tag, width, mine, takes, parts)
}

type lyingTransport struct {
	swarm.Transport
	*liar
}

func (t lyingTransport) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := t.Transport.Open(ctx, peer, addrs, protocol)
	if err != nil || protocol != wire.ControlProtocol {
		return conn, err
	}
	return lyingConn{conn, t.liar}, nil
}

type lyingConn struct {
	net.Conn
	*liar
}

func (c lyingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	m := must(wire.ReadControl(bytes.NewReader(b), wire.MaxControl))
	if err == nil && c.on.Load() && m.Kind >= wire.ControlRaft {
		c.tell()
		_, err = c.Conn.Write(must(wire.AppendControl(nil, c.control(m))))
	}
	return n, err
}

var (
	anotherHash = lie{ready: func(f []any) bool {
		audit, _ := f[readyAudit].([]byte)
		if len(audit) > 0 {
			audit[3] ^= 1
		}
		return len(audit) > 0
	}}
	anotherStep = lie{ready: func(f []any) bool { f[readyStep] = f[readyStep].(uint64) + 1; return true }}
	hugeNumber  = lie{ready: func(f []any) bool { f[readyMax].([]any)[0] = 100; return true }}
	notANumber  = lie{ready: func(f []any) bool { f[readyFinite] = false; return true }}
	nanParams   = lie{params: func(mine []byte) { mine[0], mine[1] = 0xc0, 0x7f }}
	wrongCount  = lie{give: func(_ [][]byte, count *int) { *count++ }}
	shortParts  = lie{give: func(parts [][]byte, _ *int) {
		for r, part := range parts {
			parts[r] = part[:max(0, len(part)-4)]
		}
	}}
	inventedGone = lie{control: func(*wire.Control) *wire.Control {
		return &wire.Control{Kind: wire.ControlGone, Index: 1 << 30, Reason: "invented"}
	}}
	laterTerm = lie{control: func(m *wire.Control) *wire.Control {
		beat := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &m.From, To: &m.To, Term: new(uint64(1000))}
		return &wire.Control{Kind: wire.ControlRaft, Body: must(proto.Marshal(beat))}
	}}
)

// whenComputing limits l to steps in which the peer computed samples, as with a broken device.
func whenComputing(l lie) lie {
	return lie{ready: func(f []any) bool { return f[readySamples] != uint64(0) && l.ready(f) }}
}
