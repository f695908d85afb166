package integration

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/tier"
	"shoal/internal/text"
)

// A leaving member's reason is reduced to one line of plain text in notices, the status and the report.
func TestWhatOthersSay(t *testing.T) {
	tier.NeedFull(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	leaving, leave := context.WithCancelCause(ctx)
	cfgs := peers(2, nil)
	cfgs[0].RunFile.Train.Steps = 40
	var said []string
	links, live := make(chan string, 1), make(chan *shoal.Live, 1)
	cfgs[0].Peers, cfgs[0].OnLink = 2, func(link string) { links <- link }
	cfgs[0].OnNotice, cfgs[0].OnLive = func(s string) { said = append(said, s) }, func(l *shoal.Live) { live <- l }
	cfgs[1].Progress = func(p shoal.Progress) {
		if p.Step == 3 {
			leave(errors.New("bad\x1b]0;news\x07\u202efor\u009b2J\nshoal: you"))
		}
	}
	for i := range cfgs {
		cfgs[i].Listen = loopback
	}
	var both sync.WaitGroup
	defer both.Wait()
	both.Go(func() {
		cfgs[1].Link = <-links
		shoal.Run(leaving, cfgs[1])
	})
	r, err := shoal.Run(ctx, cfgs[0])
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	for _, v := range r.Views {
		said = append(said, v.Reason)
	}
	for _, f := range (<-live).Status().Faults {
		said = append(said, f.Reason)
	}
	heard := 0
	for _, s := range said {
		if s != text.Line(s) {
			t.Errorf("%q is not plain text", s)
		}
		if strings.Contains(s, "bad ]0;news for 2J; shoal: you") {
			heard++
		}
	}
	if heard < 2 {
		t.Errorf("the reason for leaving is missing: %q", said)
	}
}
