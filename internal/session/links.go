package session

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/internal/durable"
	"shoal/internal/setting"
	"shoal/peer"
	"shoal/swarm"
)

const (
	linksFile = "links.json"
	keyFile   = "key"
	pageFile  = "page"               // the program keeps its page's port there
	keepLinks = 180 * 24 * time.Hour // since this peer was last in the run
	maxKnown  = 32                   // contacts in each list of a record
)

// links is what makes a peer's links last from one start to the next. Under Config.Links it is kept in a folder of its
// own, next to the peer's key. Otherwise it lasts as long as the process.
type links struct {
	dir     string // empty if nothing is stored
	earlier bool   // an earlier process has left the folder
	needed  bool   // this one has made it of use to a later one

	mu sync.Mutex
	record
	stored []byte // what the file has
}

// record is the content of linksFile.
type record struct {
	Secret    string   `json:"secret,omitempty"` // only of the peer that starts the run
	Listen    []string `json:"listen,omitempty"` // Config.Listen
	Listening []string `json:"listening"`        // the ports that it led to

	Bans       []swarm.Ban     `json:"bans,omitempty"`
	Daemons    []swarm.Contact `json:"daemons,omitempty"`    // that are or were members, the last seen first
	Neighbours []swarm.Contact `json:"neighbours,omitempty"` // any other peers that were connected, likewise
}

// folderFor returns the name of this peer's folder in Config.Links, or "" if it can't have one. A peer that joins knows
// no more than the link's code before it needs its key.
func folderFor(s *session) string {
	if s.cfg.Links == "" || s.cfg.Cluster != nil {
		return ""
	}
	if !s.cfg.Joins() {
		if _, _, err := peer.ParseInvitation(s.checkpoints.firstID() + "." + peer.NewSecret()); err != nil {
			return "" // the id comes from a file, and becomes part of a path and of the link
		}
		return s.checkpoints.firstID()
	}
	code, _, _ := peer.CutCode(s.cfg.Link)
	if l, err := peer.ParseLink(s.cfg.Link); err == nil {
		code = l.Code()
	} else if run, secret, err := peer.ParseInvitation(s.cfg.Link); err == nil {
		code = peer.Link{Run: run, Secret: secret}.Code()
	}
	if code == "" {
		return ""
	}
	return fmt.Sprintf("joined-%.16x", sha256.Sum256([]byte(code)))
}

// newHost creates the host, if possible with the key and the ports that this peer had in the run before.
func (k *links) newHost(ctx context.Context, s *session, cfg peer.Config) (*peer.Host, error) {
	var name string
	if kind == "daemon" {
		name = folderFor(s)
	}
	if kind != "daemon" || name == "" {
		return peer.New(ctx, cfg)
	}
	h, err := k.open(ctx, s, cfg, filepath.Join(s.cfg.Links, name))
	if err == nil {
		return h, nil
	}
	k.close(false)
	k.dir, k.record = "", record{}
	h, again := peer.New(ctx, cfg)
	if again == nil && !s.cfg.Joins() { // several peers that join on one machine are normal
		s.notice("this start has links of its own, which end with it: %v", err)
	}
	return h, again
}

func (k *links) open(ctx context.Context, s *session, cfg peer.Config, dir string) (h *peer.Host, err error) {
	file := filepath.Join(dir, linksFile)
	if k.stored, err = os.ReadFile(file); err == nil {
		if k.earlier = true; json.Unmarshal(k.stored, &k.record) != nil && !s.cfg.NewLinks {
			return nil, fmt.Errorf("%s is damaged: %s", file, setting.NewLinks)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	cfg.Identity = cmp.Or(cfg.Identity, filepath.Join(dir, keyFile))
	var moved error
	if k.Listening != nil && slices.Equal(k.Listen, cfg.Listen) {
		before := cfg
		before.Listen = k.Listening
		h, moved = peer.New(ctx, before)
	}
	if h == nil {
		if h, err = peer.New(ctx, cfg); err != nil {
			if !k.earlier && !errors.Is(err, peer.ErrIdentityInUse) {
				removeLinks(dir)
			}
			return nil, err
		}
	}
	if moved != nil && !s.cfg.Joins() {
		s.notice("the earlier port can't be used, so earlier links work only through a relay or another member: %v", moved)
	}
	if k.Listen, k.Listening = cfg.Listen, h.Listening(); s.cfg.NewLinks {
		k.Secret, k.Daemons = "", nil // they would be sent the new secret
	}
	if !s.cfg.Joins() {
		k.Secret = cmp.Or(k.Secret, peer.NewSecret())
	}
	k.dir = dir
	if err := k.store(); err != nil {
		h.Close()
		return nil, err
	}
	now := time.Now()
	os.Chtimes(file, now, now) // if that fails, the links only expire sooner
	removeOldLinks(filepath.Dir(dir))
	return h, nil
}

// removeOldLinks removes the folders of runs that were given up.
func removeOldLinks(root string) {
	runs, _ := os.ReadDir(root)
	for _, run := range runs {
		if id, err := hex.DecodeString(strings.TrimPrefix(run.Name(), "joined-")); err != nil || len(id) != 16 {
			continue
		}
		dir := filepath.Join(root, run.Name())
		if info, err := os.Stat(filepath.Join(dir, linksFile)); err == nil && time.Since(info.ModTime()) > keepLinks {
			removeLinks(dir)
		}
	}
}

// removeLinks removes a run's folder. If that fails, it expires later.
func removeLinks(dir string) {
	durable.RemoveOwn(dir, func(name string) bool { return name == linksFile || name == keyFile || name == pageFile })
}

// store writes the record if it has changed. The caller must hold mu if other goroutines use k.
func (k *links) store() error {
	text, err := json.Marshal(k.record)
	if err != nil || k.dir == "" || bytes.Equal(text, k.stored) {
		return err
	}
	if err = durable.Write(filepath.Join(k.dir, linksFile), text, 0o600); err == nil {
		k.stored = text
	}
	return err
}

// note brings the record up to date with a running session.
func (k *links) note(s *session) {
	if kind != "daemon" {
		return
	}
	now, daemons := s.live.Status(), s.otherDaemons()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.View > 0 { // else the log has ended, or has yet to begin
		k.Bans = nil
		for _, b := range now.Banned {
			k.Bans = append(k.Bans, swarm.Ban{Peer: b.Peer, Reason: b.Reason})
		}
	}
	var neighbours []swarm.Contact
	for id, addrs := range s.host.Neighbours() {
		neighbours = append(neighbours, swarm.Contact{Peer: id, Addrs: addrs})
	}
	k.Daemons, k.Neighbours = k.merge(daemons, k.Daemons), k.merge(neighbours, k.Neighbours)
	if err := k.store(); err != nil {
		s.cfg.Log.Warn("the run's links and bans were not stored", "err", err)
	}
}

// merge puts the peers that are there now before those of an earlier list, and leaves out the banned ones.
func (k *links) merge(now, earlier []swarm.Contact) (list []swarm.Contact) {
	slices.SortFunc(now, func(a, b swarm.Contact) int { return cmp.Compare(a.Peer, b.Peer) }) // or the file would change
	for _, c := range slices.Concat(now, earlier) {
		if len(list) < maxKnown && !hasContact(list, c.Peer) && !k.bans(c.Peer) {
			list = append(list, swarm.Contact{Peer: c.Peer, Addrs: c.Addrs})
		}
	}
	return list
}

func hasContact(list []swarm.Contact, peer string) bool {
	return slices.ContainsFunc(list, func(c swarm.Contact) bool { return c.Peer == peer })
}

func (r *record) bans(peer string) bool {
	return slices.ContainsFunc(r.Bans, func(b swarm.Ban) bool { return b.Peer == peer })
}

// learn adds a daemon that has the run's secret. It returns false if that daemon is banned.
func (k *links) learn(c swarm.Contact) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.Daemons = k.merge([]swarm.Contact{c}, k.Daemons)
	return !k.bans(c.Peer)
}

// now returns the record. Its lists must not be modified.
func (k *links) now() record {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.record
}

// close removes the folder, unless the run can go on some day. The host must be closed.
func (k *links) close(finished bool) {
	if kind == "daemon" && k.dir != "" && (finished || !k.earlier && !k.needed) {
		removeLinks(k.dir)
	}
}
