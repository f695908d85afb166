package session

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"shoal/internal/durable"
	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/internal/userdir"
	"shoal/peer"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm"
)

const (
	minToken    = 16 // characters
	defaultWait = 10 * time.Minute
	askAgain    = 250 * time.Millisecond

	// firstLooks is how long the first peer waits for members of a run that is already going. They try its address at
	// least every 4 s.
	firstLooks = 5 * time.Second
)

// Cluster has the fields of shoal.Cluster, which documents them.
type Cluster struct {
	Token, Job, At string
	First          bool
	Wait           time.Duration
	Out            string
}

// Check validates c.
func (c *Cluster) Check() error {
	if len(c.Token) < minToken {
		return fmt.Errorf("the token has %d characters, but needs at least %d: make one with `openssl rand -hex 16`",
			len(c.Token), minToken)
	}
	if _, _, err := net.SplitHostPort(c.At); err != nil {
		return fmt.Errorf("%.100q is not the first peer's address: give it as HOST:PORT", c.At)
	}
	return peer.CheckAnnounce(c.At)
}

// link returns the run's id and secret, which every peer derives for itself.
func (c *Cluster) link() peer.Link {
	key, _ := hkdf.Key(sha256.New, []byte(c.Token), []byte(c.Job), "shoal run", 32) // fails only for a longer key
	return peer.Link{Run: hex.EncodeToString(key[:16]), Secret: hex.EncodeToString(key[16:])}
}

// wait returns how long peers wait for each other.
func (c *Cluster) wait() time.Duration { return cmp.Or(c.Wait, defaultWait) }

// job is a session's part in a cluster's run. Outside a cluster it is nil, and its checks and limits don't apply.
type job struct {
	s        *session
	expected *runfile.Run // the run file of a peer that joins
	until    time.Time    // when the first peer stops waiting for the others; zero until it begins to
}

// left returns for how much longer the first peer waits for the others. It is always positive.
func (j *job) left() time.Duration {
	if j.until.IsZero() {
		j.until = time.Now().Add(j.s.cfg.Cluster.wait())
	}
	return max(time.Until(j.until), 1)
}

// limit returns a channel that signals the end of that wait.
func (j *job) limit() <-chan time.Time {
	if j == nil {
		return nil
	}
	return time.After(j.left())
}

// find looks for the cluster's run. If it is there, the session becomes one that joins it.
func (j *job) find(ctx context.Context) error {
	s := j.s
	c, cfg := s.cfg.Cluster, &s.cfg
	if s.link = c.link(); cfg.Joins() { // it comes from another start
		return nil
	}
	if hash, ok := j.finished(); ok {
		return fmt.Errorf("%w: this token and job belong to a run that finished with state hash %.16s; %s",
			ErrEnded, hash, setting.NewJob)
	}
	_, port, _ := net.SplitHostPort(c.At)
	if c.First && len(cfg.Listen) == 0 {
		cfg.Listen = []string{":" + port}
	} else if c.First && !strings.Contains(strings.Join(cfg.Listen, " "), port) {
		s.notice("the others will look for this peer at %s, but it doesn't listen on that port", c.At)
	}
	if err := s.listen(ctx); err != nil {
		return err
	}
	s.host.Use(s.link)
	look := j.askFirst
	if c.First {
		look = j.awaitMembers
	}
	found, err := look(ctx)
	if err != nil {
		return err
	}
	if found == nil {
		cfg.Resume = cfg.Checkpoint != "" // a job that was requeued continues
		return nil
	}
	j.expected = cfg.RunFile
	cfg.joinInstead(*found)
	return nil
}

// localFiles returns a run's data files as Config.Files, or "" if some are missing here and must be fetched.
func localFiles(run *runfile.Run) string {
	if !run.Data.Files() || run.Data.Path == "" {
		return ""
	}
	for _, path := range run.Data.Paths() {
		if _, err := os.Stat(path); err != nil {
			return ""
		}
	}
	return strings.Join(run.Data.Paths(), "\n")
}

// askFirst asks at the first peer's address until the run is there.
func (j *job) askFirst(ctx context.Context) (*peer.Link, error) {
	s := j.s
	c := s.cfg.Cluster
	wait := c.wait()
	s.notice("waiting for the run at %s ...", c.At)
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for why := error(nil); ; {
		l, err := s.host.FindCode(waiting, s.link.Code(), c.At)
		if err == nil {
			return &l, s.host.KeepMeeting(c.At) // so that the first peer finds the run again after a restart
		}
		if why == nil || waiting.Err() == nil { // an interrupted try says less than the one before
			why = err
		}
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-waiting.Done():
			return nil, fmt.Errorf("no run at %s after %v: %s", c.At, wait, whyNoRun(why))
		}
	}
}

func whyNoRun(err error) string {
	if errors.Is(err, peer.ErrRunNotFound) {
		return "a peer answers there, but not for this run: check that all peers have the same token and job"
	}
	return "nothing answers there: the run is over, or the first peer hasn't started or can't be reached"
}

// awaitMembers gives the members of a run that is already going the time to check in. It returns nil if none does.
func (j *job) awaitMembers(ctx context.Context) (*peer.Link, error) {
	s := j.s
	if s.cfg.Peers == 1 {
		return nil, nil
	}
	for end := time.After(firstLooks); ; {
		if l, ok := s.host.Deposited(s.link.Code()); ok {
			s.notice("the run is already going: joining it")
			return &l, nil
		}
		select {
		case <-time.After(askAgain):
		case <-end:
			return nil, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// checkSameRun refuses to join a cluster's run that trains something other than this peer's run file.
func (j *job) checkSameRun() error {
	if j == nil || j.expected == nil {
		return nil
	}
	if differs := j.s.task.RunFileDiff(string(runfile.Marshal(*j.expected))); differs != "" {
		return fmt.Errorf("the run of this token and job has another run file%s; %s",
			strings.Replace(differs, "theirs", "this peer's", 1), setting.NewJob)
	}
	return nil
}

// checkSameJob looks at the checkpoint that a cluster's run resumes from. A job may continue another one, as after a
// time limit. But if that one had finished, this job would train nothing and call it a success.
func (j *job) checkSameJob() error {
	if j == nil || j.s.cfg.Joins() {
		return nil
	}
	s, c := j.s, j.s.checkpoints.resume
	if c == nil || c.Manifest.ID == s.runID {
		return nil
	}
	if c.Step == s.task.Run.Train.Steps {
		return setting.Invalid("checkpoint",
			fmt.Errorf("%s has the last step of another job: give another folder for a new run", s.cfg.Checkpoint))
	}
	s.notice("another job saved that checkpoint; to start from scratch, give another folder")
	return nil
}

// firstView waits for the run to start. In a cluster nobody is watching, so the wait has a limit.
func (j *job) firstView(ctx context.Context, node *swarm.Node) (swarm.Entry, error) {
	if j != nil && !j.s.cfg.Joins() {
		c := j.s.cfg.Cluster
		wait := c.wait()
		var cancel func()
		ctx, cancel = context.WithTimeoutCause(ctx, j.left(), fmt.Errorf("not all of the %d peers have come after %v: "+
			"check that they can reach %s, and have the same token and job", j.s.cfg.Peers, wait, c.At))
		defer cancel()
	}
	return node.View(ctx)
}

// finishedFile returns the file that says that the cluster's run has finished.
func (j *job) finishedFile() (string, error) {
	return userdir.Finished.Path(j.s.link.Run)
}

// markFinished keeps a scheduler that restarts this peer from training the run a second time.
func (j *job) markFinished(r *report.Report) {
	if j == nil {
		return
	}
	file, err := j.finishedFile()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err == nil {
		err = durable.Write(file, []byte(r.StateHash), 0o600)
	}
	if err != nil {
		j.s.notice("this machine can't remember that the run has finished, so a restart would train it again: %v", err)
	}
}

// finished returns the state hash of the cluster's run if it has finished, on this machine or in Config.Out.
func (j *job) finished() (hash string, ok bool) {
	s := j.s
	if file, err := j.finishedFile(); err == nil {
		if text, err := os.ReadFile(file); err == nil {
			return string(text), true
		}
	}
	dir := cmp.Or(s.cfg.Out, s.cfg.Cluster.Out)
	if dir == "" || !onDisk {
		return "", false
	}
	m, err := modeldir.Open(dir)
	if err != nil {
		return "", false
	}
	defer m.Close()
	return m.Config.StateHash, m.Config.RunID == s.link.Run
}
