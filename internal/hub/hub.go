//go:build !js

// Package hub fetches the files of a model from Hugging Face. It shares its cache, its locks and its environment
// variables with their Python client, so neither program fetches what the other has. docs/reference/hub.md has the
// rules.
package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/durable"
)

var (
	// Early models, such as gpt2, have no owner.
	namePattern = regexp.MustCompile(`^(\w[\w.-]{0,95}/)?\w[\w.-]{0,95}(@\w[\w.-]{0,95}(/\w[\w.-]{0,95}){0,3})?$`)
	commitHash  = regexp.MustCompile(`^[0-9a-f]{40}$`)
	plainFile   = regexp.MustCompile(`^\w[\w.-]*$`)
)

// maxListing limits the hub's description of a model, in bytes.
const maxListing = 16 << 20

// IsName reports whether s has the form OWNER/NAME or OWNER/NAME@REVISION.
func IsName(s string) bool {
	repo, _, _ := strings.Cut(s, "@")
	return valid(s) && strings.Contains(repo, "/")
}

// valid keeps a name inside its own folder of the cache, where "--" stands for a slash.
func valid(name string) bool {
	repo, _, _ := strings.Cut(name, "@")
	return namePattern.MatchString(name) && !strings.Contains(name, "..") && !strings.Contains(repo, "--")
}

// A Client talks to one hub, and fills one cache.
type Client struct {
	Cache  string            // the folder
	Notice func(text string) // hears of waits, and why the cache is used instead of the hub
	Insist bool              // ask the hub again after a failure, instead of taking what the cache has

	endpoint, token string
	offline         bool
	pause           time.Duration // before the first retry
	silence         time.Duration // after which a request counts as cut
}

// FromEnv returns the client that the environment describes. notice may be nil.
func FromEnv(notice func(string)) *Client {
	user, _ := os.UserHomeDir() // without one, the cache is in the current folder
	path := func(variable, otherwise string) string {
		p := cmp.Or(os.Getenv(variable), otherwise)
		if rest, ok := strings.CutPrefix(p, "~"); ok && (rest == "" || os.IsPathSeparator(rest[0])) {
			return user + rest
		}
		return p
	}
	home := path("HF_HOME", filepath.Join(path("XDG_CACHE_HOME", filepath.Join(user, ".cache")), "huggingface"))
	stored, _ := os.ReadFile(path("HF_TOKEN_PATH", filepath.Join(home, "token"))) // most models need none
	c := &Client{Cache: path("HF_HUB_CACHE", path("HUGGINGFACE_HUB_CACHE", filepath.Join(home, "hub"))), Notice: notice,
		endpoint: strings.TrimRight(cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co"), "/"),
		token:    cmp.Or(strings.TrimSpace(os.Getenv("HF_TOKEN")), strings.TrimSpace(string(stored))),
		offline:  slices.Contains([]string{"1", "ON", "YES", "TRUE"}, strings.ToUpper(os.Getenv("HF_HUB_OFFLINE"))),
		pause:    time.Second, silence: 30 * time.Second}
	if seconds, err := strconv.ParseUint(os.Getenv("HF_HUB_DOWNLOAD_TIMEOUT"), 10, 31); err == nil && seconds > 0 {
		c.silence = time.Duration(seconds) * time.Second
	}
	if abs, err := filepath.Abs(c.Cache); err == nil {
		c.Cache = abs
	}
	if notice == nil {
		c.Notice = func(string) {}
	}
	return c
}

// Snapshots returns the folders of all revisions of all models in the cache.
func (c *Client) Snapshots() (dirs []string) {
	repos, _ := os.ReadDir(c.Cache) // a missing folder has none
	for _, repo := range repos {
		in := filepath.Join(c.Cache, repo.Name(), "snapshots")
		revisions, _ := os.ReadDir(in)
		for _, r := range revisions {
			if strings.HasPrefix(repo.Name(), "models--") {
				dirs = append(dirs, filepath.Join(in, r.Name()))
			}
		}
	}
	return dirs
}

// A Snapshot is one revision of a model in the cache.
type Snapshot struct {
	Listed []string // the revision's files; nil if the hub has not been asked
	Unseen error    // why the hub can't be asked, so that only cached files are there; or nil

	c              *Client
	repo, revision string
	commit         string
}

// Open finds the revision that a name stands for. If the hub doesn't tell, it takes the one that the cache knows.
func (c *Client) Open(ctx context.Context, name string) (*Snapshot, error) {
	if !valid(name) {
		return nil, fmt.Errorf("%.100q is not the name of a model: write OWNER/NAME", name)
	}
	repo, revision, _ := strings.Cut(name, "@")
	s := &Snapshot{c: c, repo: repo, revision: cmp.Or(revision, "main")}
	if commitHash.MatchString(revision) { // it never changes, so the hub is asked only if a file is missing
		s.commit = revision
		return s, nil
	}
	if known, _ := os.ReadFile(s.path("refs", s.revision)); commitHash.Match(known) {
		s.commit = string(known)
	}
	return s, s.list(ctx)
}

func (s *Snapshot) folder() string { return "models--" + strings.ReplaceAll(s.repo, "/", "--") }

func (s *Snapshot) path(parts ...string) string {
	return filepath.Join(s.c.Cache, s.folder(), filepath.Join(parts...))
}

// Dir returns the folder that has the fetched files.
func (s *Snapshot) Dir() string { return s.path("snapshots", s.commit) }

// list asks the hub for the revision's commit and files.
func (s *Snapshot) list(ctx context.Context) error {
	var info struct {
		SHA      string
		Siblings []struct{ RFilename string }
	}
	ask := func() error {
		address := "/api/models/" + s.repo + "/revision/" + url.PathEscape(s.revision)
		return s.request(ctx, http.MethodGet, address, 0, func(r *http.Response) error {
			text, err := io.ReadAll(io.LimitReader(r.Body, maxListing))
			if err == nil && (json.Unmarshal(text, &info) != nil || !commitHash.MatchString(info.SHA) ||
				commitHash.MatchString(s.revision) && info.SHA != s.revision) {
				err = errors.New("the answer doesn't describe that model: check HF_ENDPOINT and your proxy")
			}
			return err
		})
	}
	var err error
	cached := s.commit != "" && exists(s.Dir()) && !s.c.Insist
	switch {
	case s.c.offline:
		err = errors.New("there is no such folder, the cache lacks files, and HF_HUB_OFFLINE is set: unset it")
	case cached: // nobody should wait for retries on a train
		err = ask()
	default:
		err = s.c.retry(ctx, ask)
	}
	if err != nil && cached && ctx.Err() == nil {
		s.Unseen = err
		return nil
	}
	if err != nil {
		return err
	}
	s.commit, s.Listed = info.SHA, []string{}
	for _, f := range info.Siblings {
		s.Listed = append(s.Listed, f.RFilename)
	}
	return nil
}

// Fetch makes sure that Dir has those of the named files that the model has. They appear together, at the end.
func (s *Snapshot) Fetch(ctx context.Context, names ...string) error {
	var wanted []*file
	for _, name := range names {
		if !plainFile.MatchString(name) {
			return fmt.Errorf("%.80q is not the name of a file in the model's folder: choose another model", name)
		}
		absent := s.path(".no_exist", s.commit, name)
		damaged := !s.intact(ctx, name)
		if !damaged && (exists(filepath.Join(s.Dir(), name)) || exists(absent)) {
			continue
		}
		if s.Listed == nil && s.Unseen == nil {
			if err := s.list(ctx); err != nil {
				return err
			}
		}
		if damaged && s.Unseen != nil {
			return fmt.Errorf("the cached %s doesn't match its checksum, and can't be fetched again: %w", name, s.Unseen)
		} else if damaged {
			s.c.Notice(fmt.Sprintf("the cached %s of %s doesn't match its checksum, so it is fetched again", name, s.repo))
		}
		if slices.Contains(s.Listed, name) {
			wanted = append(wanted, &file{name: name, damaged: damaged})
		} else if s.Unseen == nil {
			_ = write(absent, "") // it only saves a request
		}
	}
	return s.fetchAll(ctx, wanted)
}

// Keep records that the name now stands for this revision, for use without the hub. Call it after fetching, so that a
// broken download doesn't hide the previous revision.
func (s *Snapshot) Keep() {
	if s.Unseen != nil && !s.c.offline {
		s.c.Notice(fmt.Sprintf("using the cached %s, since the hub didn't confirm it (%v)", s.repo, s.Unseen))
	}
	ref := s.path("refs", s.revision)
	if known, _ := os.ReadFile(ref); s.revision != s.commit && string(known) != s.commit {
		_ = write(ref, s.commit) // a cache that others fill may be read-only
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func write(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return durable.Write(path, []byte(text), 0o666)
}
