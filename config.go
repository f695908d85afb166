package shoal

import (
	"log/slog"
	"time"

	"shoal/fsdp"
	"shoal/internal/session"
	"shoal/model"
	"shoal/report"
)

// Config configures one peer. The zero value of each field selects its default.
type Config struct {
	// RunFile says what to train and how. Only the peer that starts the run sets it; joining peers receive it from the
	// run. If Model is set, the run file's model.type and data.source must be "custom".
	RunFile *RunFile

	// Model and Data are the program's own model and samples, and must be the same on every peer. Eval holds optional
	// held-out samples. If Model is nil, all three are built from the run file.
	Model model.Model
	Data  Dataset
	Eval  Dataset

	// Files lists the paths of the run's data files on this machine, one per line. A path may be prefixed with the kind
	// of data, as in "text:corpus.txt". The files' contents must be the same on every peer. If Files is empty, the
	// starting peer uses the run file's data.path, and a joining peer fetches the data from the others.
	Files string
	// From is this machine's copy of the model that the run starts from: a checkpoint, or anything that FindModel takes.
	// If it is empty, the starting peer uses the run file's model.from, and a joining peer fetches its part from the
	// others.
	From string
	// Adapter goes with From, and takes the place of the run file's lora.from.
	Adapter string
	// Cache is the folder for what can be fetched or made again, or "none" to keep none of it for later runs. Empty means
	// shoal/chunks under os.UserCacheDir.
	Cache string

	// Link is the link of the run to join (see OnLink), or its short form (see Live.ShortLink). Leave it empty to start
	// a run, or to join one by its name on the local network (see LAN).
	Link string
	// Via lists the addresses (host:port or multiaddrs) of peers that help with finding a run. They need not be members
	// of that run. A starting peer publishes its run through them, and a joining peer looks the run up through them.
	// When joining this way, Link must have the short form RUN-ID.SECRET.
	Via []string
	// LAN is the run's name on the local network. A peer that starts a run advertises it under this name, and anyone on
	// that network may join. A peer with neither RunFile nor Link joins the run with this name.
	LAN string
	// Peers is how many peers a new run waits for, this one included. 0 means 1.
	Peers int
	// ComputeOnly makes a peer that joins a run on islands a worker: it computes islands, but no round waits for it.
	// That suits slow lines and devices that sleep. Browsers and volunteers are always workers.
	ComputeOnly bool
	// Cluster, if set, lets every peer use the same RunFile: it joins the run if that exists, or else starts it.
	Cluster *Cluster
	// Wait is how long a joining peer waits for a run that is paused or not there yet. It waits that long again after
	// each pause, instead of returning a *PausedError.
	Wait time.Duration
	// AwaitResume makes a worker wait for a week if Wait is 0, and the run is paused or its members have exited.
	AwaitResume bool
	// Links is a private folder in which this peer keeps its key, its ports, and the run's secret and bans, until the run
	// has finished. All links then work again after Resume. Empty means that each start has new links.
	Links string
	// NewLinks ends the links of earlier starts. The bans stay.
	NewLinks bool

	// Name is what others see this device as, in at most 40 characters. Watchers see it too. It may be empty.
	Name string
	// Previews makes the peer that starts the run ask the model a few questions, before training and at evaluations. The
	// answers are in every member's Status and Report. They take at most 2% of the time; see docs/reference/status.md.
	Previews bool
	// Prompts are those questions, or picture files for a vision model: at most 8. Watchers see them and their answers.
	// Without any, they come from the held-out data. Setting them implies Previews.
	Prompts []string

	// Device is "cpu", "cuda", or a particular GPU such as "cuda:1". Empty or "auto" selects a GPU that has enough
	// memory and matches the CPU's results bit for bit. If there is no such GPU, it selects the CPU.
	Device string
	// Memory is the number of bytes that this peer offers. It determines the peer's share of the parameters and the
	// work. 0 means the memory of the machine or container, minus what the program itself needs and a safety margin. If
	// the shards are kept on a GPU, 0 means the GPU's free memory.
	Memory int64
	// Cores is the number of cores to compute with. 0 means all.
	Cores int
	// Kernel selects the CPU code path: "avx512", "avx2", "neon" or "generic". Empty means the best available. Setting
	// it also selects the CPU, unless Device names a GPU.
	Kernel string

	// Listen lists the addresses to listen on, as multiaddrs or host:port. Empty means all interfaces, any port.
	Listen []string
	// Announce lists additional addresses at which others can dial this peer.
	Announce []string
	// Relay is the address of a meeting point, exactly as `shoal relay` prints it: HOST:PORT or TOKEN@HOST:PORT. It
	// becomes part of the link, so that others can reach this peer behind its router.
	Relay string
	// MapPorts asks the router to forward this peer's ports, by UPnP or NAT-PMP.
	MapPorts bool
	// Carry limits the traffic that this peer carries for members that can't reach each other, in bits per second. If
	// it is negative, this peer only introduces them. 0 means as much as they need, but once that exceeds this peer's
	// own traffic, they prefer any other carrier.
	Carry float64
	// Identity is the file that holds this peer's key. It is created if missing. Empty means a new key for this run.
	Identity string

	// Out is the folder that receives the trained model, in Hugging Face's format (see OpenTrained). Empty
	// means that this peer doesn't keep the model.
	Out string

	// SpareOut creates and returns a fallback folder when the trained model can't be written to Out. Its argument is
	// the error from the last folder tried. Run keeps calling it until a folder works or SpareOut returns an error.
	//
	// If the starting peer set Out or SpareOut, and no peer with Out remains in the run, a peer with only SpareOut
	// keeps the model instead. On that peer, the first call passes a nil error.
	SpareOut func(why error) (dir string, err error)

	// Checkpoint is the folder where this peer saves its part of each checkpoint. Peers on one machine may share a
	// folder. It or SpareCheckpoint is required if the run file has checkpoint.every.
	Checkpoint string
	// SaveEvery makes the run save a checkpoint at this interval, or less often if saving would take over 5% of the
	// time. Only the peer that starts the run sets it. These checkpoints are deleted when the run has finished.
	SaveEvery time.Duration
	// SpareCheckpoint names a folder for checkpoints if Checkpoint is empty, or can't take the checkpoint of a peer that
	// is stopping. run is the same for every start of one run. why is nil at first. Run calls it again with the error
	// until a folder works or SpareCheckpoint returns an error. A peer that has joined keeps only its newest checkpoint
	// there, and takes at most half of the free space.
	//
	// Setting it also makes the peer save what it holds when Run's context is cancelled, unless the others take over.
	// The peer that starts the run saves then in any case. Run returns a *PausedError.
	SpareCheckpoint func(run string, why error) (dir string, err error)
	// Resume starts the run from the newest good checkpoint that Checkpoint and the folders of the other Peers have
	// between them. If there is no checkpoint, the run starts from scratch. Joining peers must not set it. Data and a
	// base for which no path is given are looked for in Cache.
	Resume bool

	// OnSelf is called once with this peer's id, before it contacts any other peer.
	OnSelf func(peerID string)
	// OnLink is called on the starting peer with the run's link, as soon as others can join.
	OnLink func(link string)
	// OnOwnLink is called on every peer with a link for joining through that peer. This link still works after the
	// starting peer has left. It is called again if the peer goes on in another start of the run.
	OnOwnLink func(link string)
	// OnNotice receives one-line messages for the user, such as the choice of GPU or a failure to save a checkpoint. It
	// may be called at any time before Run returns, but never concurrently.
	OnNotice func(text string)
	// OnWork reports how far a long piece of work has come, such as "tokenizing chats.jsonl". A total of 0 means that the
	// amount is unknown. Unless the work fails, its last call has done == total > 0. OnWork may be called often, and from
	// several goroutines, so it must be quick. If it is nil, OnNotice hears of slow work before the first step.
	OnWork func(what string, done, total int64)
	// OnWait is called whenever the number of peers changes before the run starts.
	OnWait func(have, want int)
	// OnLost is called when the others have continued without this peer, before it rejoins as a newcomer.
	OnLost func(reason string)
	// OnDeserted is called if Run's context is cancelled while all the other daemons are leaving too. The run is then
	// paused instead of lost. It returns the folders for Live.Pause.
	OnDeserted func() (dirs []string)
	// Progress is called after each step, and for each other Phase. It is never called concurrently.
	Progress func(Progress)
	// OnHistory is called before this peer's first Progress with the steps that the run has already taken. It is called
	// again if the peer rejoins or the run goes back to a checkpoint.
	OnHistory func(report.History)
	// Trace is called for each timed event within a step. It may be called from several goroutines.
	Trace func(fsdp.Event)
	// OnLive is called once, when this peer has joined, with a handle for observing and controlling the run.
	OnLive func(*Live)
	// The fields At and Slow are for tests. At is a hook for injecting faults: the computing goroutine calls it
	// whenever it reaches an fsdp.Point. Slow, if greater than 1, slows this peer's computation by that factor.
	At   func(fsdp.Point)
	Slow float64

	// Log receives diagnostics for maintainers. Nil discards them.
	Log *slog.Logger

	hooks session.Hooks // set only by tests
}

// Cluster lets the peers of a batch job find each other without passing a link around. They may start in any order.
type Cluster struct {
	Token string        // a secret of at least 16 characters that all peers share
	Job   string        // tells apart the runs that use one token; may be empty
	At    string        // host:port of the first peer
	First bool          // this is the first peer: it listens on that port, and starts the run unless it is going already
	Wait  time.Duration // how long to wait for the other peers; 0 means 10 minutes
	Out   string        // where the run's model goes, if another peer writes it and this one can read it; may be empty
}

// session returns the internal configuration.
func (c *Config) session() *session.Config {
	s := c.copied()
	s.Find, s.Previews = c.find, c.Previews || len(c.Prompts) > 0
	return s
}

// copied has only c's own fields.
func (c *Config) copied() *session.Config {
	s := &session.Config{
		RunFile: c.RunFile, Model: c.Model, Data: c.Data, Eval: c.Eval, Files: c.Files, Cache: c.Cache,
		From: c.From, Adapter: c.Adapter,
		Link: c.Link, Via: c.Via, LAN: c.LAN, Peers: c.Peers, ComputeOnly: c.ComputeOnly,
		Name: c.Name, Previews: c.Previews, Prompts: c.Prompts,
		Device: c.Device, Memory: c.Memory, Cores: c.Cores, Kernel: c.Kernel,
		Listen: c.Listen, Announce: c.Announce, Identity: c.Identity,
		Relay: c.Relay, MapPorts: c.MapPorts, Carry: c.Carry, Cluster: (*session.Cluster)(c.Cluster),
		Wait: c.Wait, AwaitResume: c.AwaitResume, Links: c.Links, NewLinks: c.NewLinks,
		Out: c.Out, SpareOut: c.SpareOut, Checkpoint: c.Checkpoint, Resume: c.Resume,
		SaveEvery: c.SaveEvery, SpareCheckpoint: c.SpareCheckpoint,
		OnSelf: c.OnSelf, OnLink: c.OnLink, OnOwnLink: c.OnOwnLink, OnNotice: c.OnNotice, OnWait: c.OnWait,
		OnLost: c.OnLost, OnDeserted: c.OnDeserted, OnHistory: c.OnHistory, OnWork: c.OnWork,
		Trace: c.Trace, At: c.At, Slow: c.Slow, Log: c.Log, Hooks: c.hooks,
	}
	if c.Progress != nil {
		s.Progress = func(p session.Progress) { c.Progress(Progress(p)) }
	}
	if c.OnLive != nil {
		s.OnLive = func(l *session.Live) { c.OnLive((*Live)(l)) }
	}
	return s
}
