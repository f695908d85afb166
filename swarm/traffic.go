package swarm

import (
	"sync/atomic"

	"shoal/swarm/wire"
)

// Traffic counts the bytes of one class and codec on this peer's streams since Start.
type Traffic struct {
	Class          string // parameters, gradients, forwards, state, activations or control
	Codec          string // how a frame's payload was narrowed and packed; empty for control
	Sent, Received int64
}

const (
	lastKind  = wire.KindActivation
	lastCodec = wire.CodecHighPlanes
)

// frameCounts counts the bytes of frames with tensors, headers included, by kind and codec.
type frameCounts struct {
	sent, received [lastKind + 1][lastCodec + 1]atomic.Int64
}

// classes holds the display names of the frame kinds that carry tensors.
var classes = map[wire.Kind]string{
	wire.KindParams: "parameters", wire.KindGradient: "gradients", wire.KindBackupSum: "forwards", wire.KindState: "state",
	wire.KindActivation: "activations",
}

// codecs holds the display names of the codecs. Both ways of narrowing share a name.
var codecs = [lastCodec + 1]string{"raw", "packed", "narrowed", "narrowed-packed", "narrowed", "narrowed-packed"}

// list returns the nonzero counts.
func (f *frameCounts) list() (list []Traffic) {
	for k := range lastKind + 1 {
		at := map[string]int{} // codec name -> index in list
		for c, name := range codecs {
			t := Traffic{Class: classes[k], Codec: name, Sent: f.sent[k][c].Load(), Received: f.received[k][c].Load()}
			if t.Sent+t.Received == 0 {
				continue
			}
			i, there := at[name]
			if !there {
				at[name] = len(list)
				list = append(list, t)
				continue
			}
			list[i].Sent += t.Sent
			list[i].Received += t.Received
		}
	}
	return list
}
