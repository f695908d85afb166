//go:build !js

package page

import (
	"context"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"shoal/internal/durable"
	"shoal/internal/text"
	"shoal/internal/version"
	"shoal/peer"
)

// What a relay keeps at most. docs/reference/relay.md states these limits.
const (
	MaxRuns  = 128
	MaxState = 256 << 10 // bytes of one sealed state
	KeepDays = 30        // after a run's last post
)

const (
	liveTime     = time.Minute           // after a run's last post, only the watchers' state is left
	takeoverTime = postAtLeast + askTime // of the starter's silence, before another member's posts count
	saveEvery    = time.Minute           // for a run that goes on
	relayAnswers = 512                   // concurrent requests for files: a site's volunteers may all come at once

	maxDoors = 6    // a secret and a code for each role
	maxField = 128  // bytes of a key, a version, a door's name and its codes
	maxTitle = 1024 // bytes
	maxPost  = 4*MaxState + 8<<10
)

// Relay serves the page for the runs that have a relay's token. See [Note: a page at a relay].
type Relay struct {
	*Handler
	// Carry waits until n bytes of a model may pass. It must be set before the first request.
	Carry func(ctx context.Context, n int) error

	token  string // as Authorization
	dir    string
	notice func(string)

	mu        sync.Mutex
	runs      map[string]*entry // by entryID
	byDoor    map[string]*entry
	transfers map[string]*transfer // by ticket
}

// entry is a run at a relay. Its exported fields are what survives a restart.
type entry struct {
	Heard   time.Time       `json:"heard"`
	Version string          `json:"version"`
	Title   string          `json:"title,omitempty"`
	Doors   map[string]door `json:"doors"`
	Last    []byte          `json:"last"` // the watchers' state

	id      string
	live    map[peer.Role][]byte // nil after liveTime
	starter time.Time            // when the peer that started the run last posted
	saved   time.Time            // Heard, as it is on disk
	model   bool                 // the last post offered the trained model
	wanted  time.Time            // when a page that wantsModel last asked
}

// NewRelay returns a Relay that serves the files of h, and keeps runs in dir. It tells notice if it can't save one.
// Call Tidy every minute, and at the end.
func NewRelay(h *Handler, token, dir string, notice func(string)) (*Relay, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	h.answers = make(chan struct{}, relayAnswers)
	r := &Relay{Handler: h, token: Authorization(token), dir: dir, notice: notice, runs: map[string]*entry{},
		byDoor: map[string]*entry{}, transfers: map[string]*transfer{}}
	for _, f := range files {
		id, ok := strings.CutSuffix(f.Name(), ".json")
		if _, err := hex.DecodeString(id); err != nil || !ok || len(id) != len(entryID("")) || !f.Type().IsRegular() {
			continue
		}
		e := new(entry)
		data, err := os.ReadFile(r.file(id))
		if err == nil {
			err = json.Unmarshal(data, e)
		}
		if err != nil {
			notice(fmt.Sprintf("a run's last state is lost: %s: %v", r.file(id), err))
		}
		e.saved = e.Heard // a damaged one was never heard, so Tidy removes it
		r.put(id, e)
	}
	r.Tidy()
	return r, nil
}

func (r *Relay) file(id string) string { return filepath.Join(r.dir, id+".json") }

// put replaces a run's entry. A nil e removes it from memory.
func (r *Relay) put(id string, e *entry) {
	if old := r.runs[id]; old != nil {
		for name := range old.Doors {
			delete(r.byDoor, name)
		}
	}
	if delete(r.runs, id); e != nil {
		r.runs[id], e.id = e, id
		for name := range e.Doors {
			r.byDoor[name] = e
		}
	}
}

func (r *Relay) remove(id string) {
	r.put(id, nil)
	if err := os.Remove(r.file(id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		r.notice(fmt.Sprintf("a run's last state can't be removed: %v", err))
	}
}

func (r *Relay) save(id string, e *entry) {
	data, _ := json.Marshal(e) // its types can't fail
	if err := durable.Write(r.file(id), data, 0o600); err != nil {
		r.notice(fmt.Sprintf("a run's last state won't survive a restart: %v", err))
	}
	e.saved = e.Heard
}

// Tidy forgets what is too old, saves what is new, and returns the number of runs that are left.
func (r *Relay) Tidy() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.runs {
		age := time.Since(e.Heard)
		if age > liveTime {
			e.live = nil
		}
		if age > KeepDays*24*time.Hour {
			r.remove(id)
		} else if !e.saved.Equal(e.Heard) {
			r.save(id, e)
		}
	}
	return len(r.runs)
}

func (r *Relay) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	switch ticket, model := strings.CutPrefix(q.URL.Path, "/"+modelPath); {
	case r.passSocket(w, q):
	case model && q.Method == http.MethodPut:
		w.WriteHeader(r.takePiece(w, q, ticket))
	case model:
		r.guard(w, q, func() { r.passModel(w, q) })
	case q.URL.Path != "/run.json":
		r.ServeFiles(w, q, r.title(q.URL.RawQuery))
	case q.Method == http.MethodPut:
		answer := receipt{Version: version.Version, Joins: r.CanJoin()}
		code, err := r.take(w, q, &answer)
		if err != nil {
			answer.Error = err.Error()
		}
		data, _ := json.Marshal(answer)
		serveJSON(w, q, code, data)
	default:
		r.guard(w, q, func() { r.tell(w, q) })
	}
}

// title returns the title of the run that a page's query names, or "". Chat programs may append to the query.
func (r *Relay) title(query string) string {
	if query, _, _ = strings.Cut(query, "&"); query == "" {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.runs {
		if previewID(id) == strings.TrimSuffix(query, "=") {
			return e.Title
		}
	}
	return ""
}

// tell serves a sealed state.
func (r *Relay) tell(w http.ResponseWriter, q *http.Request) {
	s := r.find(q)
	if s == nil {
		serveJSON(w, q, http.StatusUnauthorized, []byte(`{"error":"you need the run's link to see this"}`+"\n"))
		return
	}
	data, _ := json.Marshal(map[string]*sealed{"sealed": s})
	serveJSON(w, q, http.StatusOK, data)
}

func (r *Relay) find(q *http.Request) *sealed {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := q.Header.Get("Authorization")
	e := r.byDoor[name]
	if e == nil {
		return nil
	}
	d := e.Doors[name]
	if wantsModel(q, d.Role) {
		e.wanted = time.Now()
	}
	s := &sealed{Codes: d.Codes, State: e.Last, Heard: e.Heard.Unix(), Note: mismatch(version.Version, e.Version)}
	if own := e.live[d.Role]; own != nil && time.Since(e.Heard) <= liveTime {
		s.State, s.Live = own, true
	}
	return s
}

// mismatch names the versions of a relay and of a run, or returns "" if they are the same.
func mismatch(relay, run string) string {
	if relay == run {
		return ""
	}
	return text.Line(fmt.Sprintf("the relay and its page are Shoal %.60s, but the run is Shoal %.60s: "+
		"if browsers can't join, use the same release for both", relay, run))
}

// take handles a post, completes its receipt, and returns the HTTP status.
func (r *Relay) take(w http.ResponseWriter, q *http.Request, answer *receipt) (int, error) {
	if subtle.ConstantTimeCompare([]byte(q.Header.Get("Authorization")), []byte(r.token)) != 1 {
		return http.StatusUnauthorized, peer.ErrWrongToken
	}
	var p post
	err := json.NewDecoder(http.MaxBytesReader(w, q.Body, maxPost)).Decode(&p)
	if err == nil {
		err = p.check()
	}
	if _, large := errors.AsType[*http.MaxBytesError](err); large || err == errLarge {
		return http.StatusRequestEntityTooLarge, errLarge
	} else if err != nil {
		return http.StatusBadRequest, fmt.Errorf("the relay can't read the run's state: %.200v", err)
	}
	return r.keep(&p, answer)
}

var errLarge = fmt.Errorf("the run's state is larger than the %d KiB that a relay keeps", MaxState>>10)

func (p *post) check() error {
	fits := p.Key != "" && len(p.Key) <= maxField && len(p.Version) <= maxField && len(p.Title) <= maxTitle &&
		len(p.Doors) <= maxDoors && p.States[peer.Watcher] != nil
	for name, d := range p.Doors {
		fits = fits && name != "" && len(name) <= maxField && len(d.Codes) <= maxField && p.States[d.Role] != nil
	}
	for role, state := range p.States {
		if fits = fits && role <= peer.Watcher; len(state) > MaxState {
			return errLarge
		}
	}
	if !fits {
		return errors.New("its fields are missing or too long")
	}
	return nil
}

func (r *Relay) keep(p *post, answer *receipt) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id, now := entryID(p.Key), time.Now()
	old := r.runs[id]
	for name := range p.Doors {
		if e := r.byDoor[name]; e != nil && e != old {
			return http.StatusForbidden, errors.New("another run has this run's addresses: resume with --new-links")
		}
	}
	if old == nil {
		if old = new(entry); !r.makeRoom() {
			return http.StatusInsufficientStorage, fmt.Errorf("the relay shows %d runs already: try later", MaxRuns)
		}
	}
	e := &entry{Heard: now, Version: p.Version, Title: p.Title, Doors: p.Doors, Last: p.States[peer.Watcher],
		live: p.States, saved: old.saved, model: p.Model, wanted: old.wanted}
	answer.Wanted = now.Sub(e.wanted) <= openTime
	switch {
	case p.Spare && now.Sub(old.starter) < takeoverTime:
		return http.StatusConflict, errors.New("the peer that started the run is still there")
	case p.Spare:
		e.Title = old.Title // that was the starter's choice
	case !p.Left:
		e.starter = now
	}
	if r.put(id, e); p.Ended || now.Sub(e.saved) > saveEvery {
		r.save(id, e)
	}
	if p.Model {
		answer.Tickets = r.newTickets(id)
	}
	return http.StatusOK, nil
}

// makeRoom removes the run that has been silent for the longest, if the relay is full. One that goes on stays.
func (r *Relay) makeRoom() bool {
	if len(r.runs) < MaxRuns {
		return true
	}
	oldest, before := "", time.Now().Add(-liveTime)
	for id, e := range r.runs {
		if e.Heard.Before(before) {
			oldest, before = id, e.Heard
		}
	}
	if oldest != "" {
		r.remove(oldest)
	}
	return oldest != ""
}
