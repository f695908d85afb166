//go:build !js

package page

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"time"

	"shoal/peer"
)

// [Note: the model through a relay]
//
// A relay must neither read nor store a model, and can't call the daemon that has it. So a member's GET waits at the
// relay, and the receipt of the daemon's next post has a ticket for it. The daemon then sends the zip file in pieces,
// one PUT each, which the relay appends to the waiting response.
//
// Each piece is sealed with the members' code, the model's URL and its own number. The last one is shorter than the
// others, and may be empty. So the page notices any piece that is changed, moved or missing.

const (
	pieceSize    = 512 << 10      // bytes; web servers limit a request to 1 MiB by default
	sealedSize   = pieceSize + 28 // with nonce and tag
	maxTransfers = 64             // at a relay
	runTransfers = 8              // for one run, since they share a home's upload
)

// transfer is a member's download that waits for pieces.
type transfer struct {
	run    string // its entryID
	told   bool   // the daemon has been given the ticket
	pieces chan []byte
	ended  chan struct{}
}

// beginTransfer returns an HTTP status and, if that is 200, a transfer and the function that ends it.
func (r *Relay) beginTransfer(authorization string) (code int, t *transfer, end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.byDoor[authorization]
	if e == nil || e.Doors[authorization].Role != peer.Member || !e.model || time.Since(e.Heard) > liveTime {
		return http.StatusNotFound, nil, nil
	}
	same := 0
	for _, t := range r.transfers {
		if t.run == e.id {
			same++
		}
	}
	if len(r.transfers) >= maxTransfers || same >= runTransfers {
		return http.StatusServiceUnavailable, nil, nil
	}
	ticket := rand.Text()
	t = &transfer{run: e.id, pieces: make(chan []byte), ended: make(chan struct{})}
	r.transfers[ticket] = t
	return http.StatusOK, t, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.transfers, ticket)
		close(t.ended)
	}
}

// newTickets returns those of a run that its daemon doesn't have yet. The caller holds mu.
func (r *Relay) newTickets(run string) (tickets []string) {
	for ticket, t := range r.transfers {
		if t.run == run && !t.told {
			t.told, tickets = true, append(tickets, ticket)
		}
	}
	return tickets
}

// passModel answers a member's GET with the pieces, as they arrive.
func (r *Relay) passModel(w http.ResponseWriter, q *http.Request) {
	code, t, end := r.beginTransfer(q.Header.Get("Authorization"))
	if t == nil {
		http.Error(w, "the model can't be had here now", code)
		return
	}
	defer end()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	for q.Method == http.MethodGet {
		select {
		case piece := <-t.pieces:
			if r.Carry(q.Context(), len(piece)) != nil {
				return
			}
			if _, err := (patient{w}).Write(piece); err != nil || len(piece) < sealedSize {
				return
			}
		case <-time.After(idleTime):
			return
		case <-q.Context().Done():
			return
		}
	}
}

// takePiece handles a daemon's PUT, and returns the HTTP status.
func (r *Relay) takePiece(w http.ResponseWriter, q *http.Request, ticket string) int {
	r.mu.Lock()
	t := r.transfers[ticket]
	r.mu.Unlock()
	if t == nil {
		return http.StatusGone
	}
	piece, err := io.ReadAll(http.MaxBytesReader(w, q.Body, sealedSize))
	if err != nil {
		return http.StatusBadRequest
	}
	select {
	case t.pieces <- piece:
		return http.StatusOK
	case <-t.ended:
	case <-q.Context().Done():
	}
	return http.StatusGone
}

func pieceSecret(code, url string, number int) string {
	return fmt.Sprintf("%s %s %d", code, url, number)
}

// sendModel sends the pieces for a ticket. If that fails, the member's page says so.
func (p *Poster) sendModel(ctx context.Context, d *download, ticket string) {
	zip, w := io.Pipe()
	defer zip.Close()
	go func() { w.CloseWithError(d.write(w)) }()
	for number := 0; ; number++ {
		piece, err := io.ReadAll(io.LimitReader(zip, pieceSize))
		if err != nil {
			return
		}
		sealed := sealer(pieceSecret(p.Links[0].Code(), d.URL, number)).Seal(nil, nil, piece, nil)
		code, _, _ := p.put(ctx, modelPath+ticket, sealed, readTime+idleTime)
		if code != http.StatusOK || len(piece) < pieceSize {
			return
		}
	}
}
