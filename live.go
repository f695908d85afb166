package shoal

import (
	"context"

	"shoal/internal/session"
	"shoal/status"
)

// Status is a snapshot of a run as one peer sees it. See package [status] and docs/reference/status.md for its fields.
type Status = status.Status

// Live observes and controls a run in progress (see Config.OnLive). Its methods may be called from any goroutine, even
// after the run has ended.
type Live session.Live

func (l *Live) live() *session.Live { return (*session.Live)(l) }

// Status returns a snapshot of the run.
func (l *Live) Status() Status { return l.live().Status() }

// Computed returns the number of samples that this peer has computed in committed steps.
func (l *Live) Computed() int64 { return l.live().Computed() }

// Backend returns what this peer computes with, such as "cpu/avx2". It is empty before the peer has joined.
func (l *Live) Backend() string { return l.live().Backend() }

// Workers returns the number of compute workers of a browser peer. It is 0 for a daemon, and before joining.
func (l *Live) Workers() int { return l.live().Workers() }

// Memory returns how many bytes of the offered memory are in use.
func (l *Live) Memory() (used int64) { return l.live().Memory() }

// Transports lists the transports of this peer's connections, such as "ws" or "webtransport".
func (l *Live) Transports() []string { return l.live().Transports() }

// Links returns one link for each other known member that can be dialled. Use them to rejoin if the peer in the
// original link has gone.
func (l *Live) Links() (links []string) { return l.live().Links() }

// ShortLink returns a form of this peer's link that is short enough to type: CODE@HOST:PORT. The peer or meeting point
// at that address supplies the rest. ShortLink returns "" if there is no such address.
func (l *Live) ShortLink() string { return l.live().ShortLink() }

// Last reports whether this peer is the run's only daemon (a peer that is not a browser). If so, the run ends when this
// peer leaves.
func (l *Live) Last() bool { return l.live().Last() }

// Pause stops the run on all members and saves a checkpoint to resume from. Run then returns a *PausedError.
//
// The current step is dropped. This peer saves its part in the first of dirs that works. If dirs is empty, it uses
// Config.Checkpoint or Config.SpareCheckpoint, as the other members do. If the run is stuck, each saves by itself.
func (l *Live) Pause(dirs ...string) { l.live().Pause(dirs...) }

// CanPause fails if Pause would have no effect: before the run has begun, or on a peer that only computes.
func (l *Live) CanPause() error { return l.live().CanPause() }

// CheckPause checks in advance that a checkpoint of this run can be saved in dir.
func (l *Live) CheckPause(dir string) error { return l.live().CheckPause(dir) }

// Recover continues a stuck run without its lost members. It starts a new generation of the log from the shards of the
// reachable members. It fails if the run isn't stuck, or if a part of the model is lost.
func (l *Live) Recover(ctx context.Context) error { return l.live().Recover(ctx) }

// Readmit lets a banned peer join again. peer is its id or a suffix of the id. Status lists the bans.
func (l *Live) Readmit(ctx context.Context, peer string) error { return l.live().Readmit(ctx, peer) }
