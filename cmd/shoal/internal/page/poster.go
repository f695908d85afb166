//go:build !js

package page

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"shoal/internal/text"
	"shoal/internal/version"
	"shoal/peer"
)

const (
	postEvery    = 3 * time.Second  // as often as a page asks
	postAtLeast  = 15 * time.Second // however large the state is
	lastPostTime = 3 * time.Second  // the user is waiting for the program to exit
	postRate     = 16 << 10         // bytes per second that posts should take of a home's upload
	patientFor   = 3                // posts in a row that may fail before the user is told
)

// Poster keeps a run's page at a relay up to date. See [Note: a page at a relay].
type Poster struct {
	Run    *Run
	Page   string      // the relay's, from Link.Page
	Links  []peer.Link // one for each role that the run has, the members' first
	Title  string      // for the previews of the page's links; anybody can read it
	Notice func(text string)

	// Stands is nil for the peer that started the run. For another member it reports whether that is the one to stand in,
	// should the starter be gone.
	Stands func() bool

	client   *http.Client // nil means the default
	working  sync.WaitGroup
	failures int
	greeted  bool
	stood    bool // Stands, when it was last asked
}

// Address returns the page's address, without a code.
func (p *Poster) Address() string {
	if p.Title == "" {
		return p.Page
	}
	return p.Page + "?" + previewID(entryID(postKey(p.Links[0])))
}

// Start posts once, so that the address works when it is shown, and then goes on in the background. Calling stop ends
// any offer of the model, and posts the last state. Start may then be called again.
func (p *Poster) Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	p.failures = patientFor - 1
	wait := postEvery
	if p.Stands == nil {
		wait = p.turn(ctx)
	}
	p.working.Go(func() {
		for {
			select {
			case <-time.After(wait):
				wait = p.turn(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		p.working.Wait()
		if p.Run.model.Store(nil); p.Stands != nil && !p.stood && !p.Run.Ended() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), lastPostTime)
		defer cancel()
		if _, err := p.send(ctx, true); err != nil && p.Stands == nil {
			p.Notice(fmt.Sprintf("the page at %s doesn't show the run's last state: %v", p.Page, err))
		}
	}
}

// turn posts if that is this peer's job, and returns the time until the next turn.
func (p *Poster) turn(ctx context.Context) time.Duration {
	if p.Stands != nil && p.Run.offered() == nil {
		if p.stood = p.Stands(); !p.stood {
			return postEvery
		}
	}
	wait, err := p.send(ctx, false)
	switch {
	case ctx.Err() != nil || p.Stands != nil:
	case err != nil:
		if p.failures++; p.failures == patientFor {
			p.Notice(fmt.Sprintf("the page at %s isn't up to date, and this peer keeps trying: %v", p.Page, err))
		}
	default:
		if p.failures >= patientFor {
			p.Notice("the page at " + p.Page + " is up to date again")
		}
		p.failures = 0
	}
	return wait
}

// send posts the run's state, and returns how long to wait before the next post.
func (p *Poster) send(ctx context.Context, last bool) (time.Duration, error) {
	ended, model := p.Run.Ended(), p.Run.offered()
	m := sealRun(p.Run.State, p.Links)
	if m == nil {
		return postEvery, nil
	}
	m.Version, m.Spare, m.Ended, m.Left = version.Version, p.Stands != nil, ended, last && !ended
	m.Model = model != nil
	m.Title = strings.ToValidUTF8(p.Title[:min(len(p.Title), maxTitle)], "")
	body, _ := json.Marshal(m) // its types can't fail
	wait := min(max(postEvery, time.Duration(len(body))*time.Second/postRate), postAtLeast)

	code, answer, err := p.put(ctx, "run.json", body, askTime)
	if err != nil {
		return wait, err
	}
	var got receipt
	if json.Unmarshal(answer, &got) != nil {
		return postAtLeast, fmt.Errorf("the server answers with error %d: does it lead to `shoal relay`?", code)
	}
	p.greet(got)
	p.Run.wantedAtRelay.Store(got.Wanted)
	if code != http.StatusOK {
		return postAtLeast, errors.New(text.Line(got.Error))
	}
	for i, ticket := range got.Tickets {
		if model != nil && i < runTransfers {
			p.Run.saving.Add(1)
			p.working.Go(func() {
				defer p.Run.saving.Add(-1)
				p.sendModel(ctx, model, ticket)
			})
		}
	}
	return wait, nil
}

// put sends body to a path at the relay, and returns the HTTP status and the answer.
func (p *Poster) put(ctx context.Context, path string, body []byte, limit time.Duration) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodPut, p.Page+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	q.Header.Set("Authorization", Authorization(p.Links[0].Token))
	answer, err := cmp.Or(p.client, http.DefaultClient).Do(q)
	if err != nil {
		return 0, nil, errors.Unwrap(err) // without the address
	}
	defer answer.Body.Close()
	body, err = io.ReadAll(io.LimitReader(answer.Body, maxHeader))
	return answer.StatusCode, body, err
}

// greet tells the starter of the run, once, what may keep browsers out.
func (p *Poster) greet(relay receipt) {
	if p.greeted || p.Stands != nil {
		return
	}
	p.greeted = true
	if note := mismatch(relay.Version, version.Version); note != "" {
		p.Notice(note)
	}
	if !relay.Joins {
		p.Notice("at " + p.Page + " browsers can watch but not join, since the relay was built without their peer")
	}
}
