package session

import (
	"context"
	"math"
	"slices"
	"time"

	"shoal/internal/island"
	"shoal/internal/round"
	"shoal/model"
	"shoal/report"
)

// credits returns the credits from before this start, plus the devices' part of the samples since.
func (r *islands) credits(devices []round.Device, samples int64) []report.Contributor {
	var all float64
	for _, d := range devices {
		all += d.Used
	}
	var news []report.Contributor
	for _, d := range devices {
		news = append(news, report.Contributor{Peer: d.Peer, Name: d.Name, Kind: d.Kind,
			Samples: float64(samples) * d.Used / math.Max(all, 0.5)})
	}
	return addCredits(r.s.history.story().Credits, news...)
}

// story returns the story up to the log's last outcome.
func (k *site) story() story {
	now := k.s.history.story()
	now.Credits, now.Steps = k.credits(slices.Concat(k.last.Devices, k.last.Idle), k.last.Samples), k.last.Step
	return now
}

// show passes the start of a round to this peer's previewer.
func (k *site) show(ctx context.Context, start *island.Start, last bool) {
	p := k.s.previewer
	if p == nil || !last && (start.Position.Step == k.rules.Hyper.Steps || !p.Due(0)) {
		return
	}
	began := time.Now()
	_ = k.rules.EachTensor(start, func(param model.Param, values []float32) error {
		p.Add(param, values)
		return nil
	})
	p.Look(ctx, start.Position.Step, last, time.Since(began).Seconds())
}
