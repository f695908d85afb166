package round

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"shoal/internal/island"
	"shoal/swarm"
)

const (
	gonePatience = 3 * time.Second  // for finding a site again, if all of them are known to have ended
	longestPause = 15 * time.Second // between two tries while they are only silent, which they may be all night
	statusEvery  = 2 * time.Second
)

// WorkerConfig configures Peer.Work. All its functions must be set, and they may be called from several goroutines.
type WorkerConfig struct {
	Computer
	Start *island.Start // from its time as a site; may be nil
	// Sites returns the sites to attach to, in order of preference.
	Sites func() []swarm.Contact

	OnAttach func(site swarm.Contact)
	OnLost   func(why error) // the site no longer answers
	OnFetch  func(done, total int64)
	OnNews   func(News)
	OnStatus func(status []byte) // gets SiteConfig.Status
}

// worker is a device that only computes.
type worker struct {
	*Peer
	cfg    WorkerConfig
	device *device

	monitor
	site  *swarm.Contact // nil while it has none
	order order
}

var errOver = errors.New("the run is over")

// Work computes islands for the run's sites until the run ends. It survives sleep, broken connections and the loss of
// its site. A refusal is returned as a *swarm.RefusedError.
func (p *Peer) Work(ctx context.Context, cfg WorkerConfig) (*End, error) {
	w := &worker{Peer: p, cfg: cfg}
	w.device = &device{Computer: cfg.Computer, run: p.Rules, m: &w.monitor, turn: make(chan struct{}, 1),
		order: func() order { return w.order }, refresh: w.refresh, deliver: w.deliver}
	all := newGroup(ctx)
	all.start(w.device.work)
	all.start(w.stayAttached)
	all.start(w.listen)
	all.start(w.askStatus)
	err := all.wait()
	switch {
	case w.order.End != nil:
		return w.order.End, nil
	case w.order.Refused != "":
		return nil, &swarm.RefusedError{Reason: w.order.Refused}
	}
	return nil, err
}

// listen passes on the news, until the run is over for this worker.
func (w *worker) listen(ctx context.Context) error {
	step := -1
	for {
		var o order
		over := func() bool { return o.End != nil || o.Refused != "" }
		news := func() bool { return o.News.Step > step && o.News.Devices > 0 }
		if err := w.await(ctx, func() bool { o = w.order; return news() || over() }); err != nil {
			return err
		}
		if news() {
			step = o.News.Step
			w.cfg.OnNews(o.News)
		}
		if over() {
			return errOver
		}
	}
}

// stayAttached keeps a conversation going with one of the sites.
func (w *worker) stayAttached(ctx context.Context) error {
	for lost := time.Now(); ; {
		var err error
		sites := w.cfg.Sites()
		gone := len(sites) > 0
		for _, site := range sites {
			var c *stream
			if c, err = w.ask(ctx, site, forWork, nil, nil); err == nil {
				err, lost = w.attend(ctx, c, site), time.Now()
			}
			if _, refused := errors.AsType[*swarm.RefusedError](err); refused {
				return err
			}
			if gone = gone && (errors.Is(err, swarm.ErrRefused) || errors.Is(err, swarm.ErrNoRun)); c != nil {
				break
			}
		}
		waited := time.Since(lost)
		if gone && waited > gonePatience {
			return fmt.Errorf("no member of the run answers: %w", err)
		}
		if !wait(ctx, min(max(retryPause, waited/8), longestPause)) {
			return nil
		}
	}
}

// attend converses with a site until the stream breaks.
func (w *worker) attend(ctx context.Context, c *stream, site swarm.Contact) error {
	defer c.close()
	w.update(func() { w.site = &site })
	w.cfg.OnAttach(site)
	err := converse(ctx, c, &w.monitor, maxMessage, func() activity { return w.device.activity }, func(o order) {
		if o.Task.Island >= 0 && o.Task.Island < w.Rules.Islands {
			w.order = o
		}
	})
	over := false
	w.update(func() { w.site, over = nil, w.order.End != nil || w.order.Refused != "" })
	if ctx.Err() == nil && !over {
		w.cfg.OnLost(err)
	}
	return err
}

// attached waits until the worker has a site.
func (w *worker) attached(ctx context.Context) (site swarm.Contact, err error) {
	err = w.await(ctx, func() bool {
		if w.site != nil {
			site = *w.site
		}
		return w.site != nil
	})
	return site, err
}

// refresh fetches the current start. It tries until it has one.
func (w *worker) refresh(ctx context.Context, have *island.Start) (*island.Start, error) {
	have, w.cfg.Start = cmp.Or(have, w.cfg.Start), nil
	for {
		site, err := w.attached(ctx)
		if err != nil {
			return nil, err
		}
		start, err := w.Fetch(ctx, site, have, w.cfg.OnFetch)
		if err == nil && start != have {
			return start, nil
		}
		if w.Log.Debug("the start of the round wasn't fetched", "err", err); errors.Is(err, island.ErrDamaged) {
			have = nil
		}
		if pause(ctx); err == nil { // the order was out of date
			return have, nil
		}
	}
}

// deliver hands in a result. If that fails, the board gives the island to somebody else.
func (w *worker) deliver(ctx context.Context, t task, res *island.Result) {
	site, err := w.attached(ctx)
	if err != nil {
		return
	}
	c, err := w.open(ctx, site, forDelivery)
	if err == nil {
		defer c.close()
		if err = c.sendWith(delivery{t, res.Encoded}, res.Pieces); err == nil {
			err = c.welcomed()
		}
	}
	if err == nil {
		_, err = c.read(0)
	}
	if err != nil {
		w.Log.Debug("a result wasn't delivered", "err", err)
	}
}

func (w *worker) askStatus(ctx context.Context) error {
	for {
		site, err := w.attached(ctx)
		if err != nil {
			return err
		}
		var status []byte
		if c, err := w.ask(ctx, site, forStatus, nil, &status); err == nil {
			c.close()
			w.cfg.OnStatus(status)
		}
		var devices int
		w.read(func() { devices = w.order.News.Devices })
		wait(ctx, max(statusEvery, budget(devices*len(status))))
	}
}
