package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/cmd/shoal/internal/team"
	"shoal/internal/cache"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
	"shoal/internal/userdir"
	"shoal/peer"
	"shoal/report"
	"shoal/status"
)

const (
	leastToLend   = 128 << 20        // bytes of --memory; the program itself takes half of that
	progressEvery = 10 * time.Minute // between two lines about steps in the log
	maxLinkFile   = 16 << 10         // bytes
)

// lending is a `shoal lend` process.
type lending struct {
	team.Lender
	n      nodeFlags
	cache  string
	cfg    shoal.Config     // what all runs have in common
	saying sync.Mutex       // held during Say
	idle   *localapi.Server // answers `shoal status` between runs; may be nil
}

func (a *app) lendCommand() *cobra.Command {
	l := new(lending)
	var maxDownload byteSize
	cmd := &cobra.Command{
		Use:        "lend LINK | FILE",
		SuggestFor: []string{"daemon", "service", "agent"},
		Short:      "Stay, and work for each run of a team's owner",
		Long: "Lend this machine to somebody's runs: wait for one, join it, work at low\n" +
			"priority, and wait again. LINK is what `shoal invite --team` prints on the\n" +
			"owner's machine. Other users of this machine can see a command's arguments, so\n" +
			"you may put the link in a FILE. docs/lend.md has a unit for systemd.",
		Example: "  shoal lend shoal-team:...\n" +
			"  shoal lend link.txt --hours 22-7 --cores 4 --memory 8GiB --max-download 5GB",
		Args: func(cmd *cobra.Command, args []string) error { // several arguments form one link with spaces in it
			return takes(max(1, len(args)), "the link that `shoal invite --team` printed")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			link, err := teamLinkIn(args)
			if err != nil {
				return err
			}
			l.MaxDownload = int64(maxDownload)
			return l.lend(cmd.Context(), a, link)
		},
	}
	f := cmd.Flags()
	f.IntVar(&l.n.cores, "cores", 0, "number of cores to use (default: half of them)")
	f.Var(&l.n.memory, "memory", "most memory for this process, as in 4GiB (default: half of the machine's)")
	f.Var(&l.Hours, "hours", "time of day to work, as in 22-7 or 8:30-17 (default: always)")
	f.Var(&maxDownload, "max-download", "most that one run may download in all, as in 5GB (default: no limit)")
	f.StringVar(&l.cache, "cache", "", cacheUsage)
	f.StringVar(&l.n.device, "device", "", deviceUsage)
	f.StringSliceVar(&l.n.listen, "listen", nil, "`address` to listen on during a run (default: all interfaces, any port)")
	f.BoolVar(&l.n.noPortMapping, "no-port-mapping", os.Getenv(noPortMapping) != "",
		"don't ask the router to forward that port (UPnP, NAT-PMP)")
	l.n.story.add(cmd)
	return cmd
}

// teamLinkIn returns the link that the arguments are, or name the file of. Its errors don't repeat them, because a link
// that has lost its beginning is still a secret.
func teamLinkIn(args []string) (team.Link, error) {
	given := strings.Join(args, " ")
	if !strings.Contains(given, ":") || filepath.IsAbs(given) {
		f, err := os.Open(given)
		var content []byte
		if err == nil {
			defer f.Close()
			content, err = io.ReadAll(io.LimitReader(f, maxLinkFile))
		}
		if err != nil {
			return team.Link{}, wrongInput{fmt.Errorf("the argument is neither a link nor a file with one (%w): "+
				"give what `shoal invite --team` printed", cmp.Or(errors.Unwrap(err), err))}
		}
		given, _, _ = strings.Cut(strings.TrimSpace(string(text.UTF8(content))), "\n") // the owner may send all lines
	}
	if i := strings.Index(given, team.Prefix); i >= 0 {
		given = given[i:]
	}
	return team.ParseLink(bareLink(given))
}

func (l *lending) lend(ctx context.Context, a *app, link team.Link) (err error) {
	a.stderr = withoutSecrets{a.stderr}
	a.log = a.logger()
	if err := l.configure(a); err != nil {
		return err
	}
	l.Say = func(line string) {
		l.saying.Lock()
		defer l.saying.Unlock()
		fmt.Fprintf(withoutSecrets{a.stdout}, "%s  %s\n", time.Now().Format(time.DateTime), text.Line(withFlags(line)))
	}
	l.Ask = func(ctx context.Context) (*team.Announcement, error) { return team.Ask(ctx, link, a.log) }
	l.Join, l.Used = l.join, l.used
	l.Room = func() int64 { return math.MaxInt64 }
	if c := cache.At(l.cache); c != nil {
		l.Room = c.Room
	}
	l.restrain()
	l.serveIdle()
	defer l.endIdle()
	if err := l.Run(ctx); err != nil {
		l.Say(err.Error())
		return wrongInput{err} // this exit code tells a service manager that restarting won't help
	}
	l.Say("stopped")
	return nil
}

// configure checks the flags, and fills in their defaults.
func (l *lending) configure(a *app) (err error) {
	if l.cfg, err = l.n.config(a); err != nil {
		return err
	}
	if l.Memory = cmp.Or(l.cfg.Memory, max(leastToLend, sysinfo.Memory()/2)); l.Memory < leastToLend {
		return wrongInput{fmt.Errorf("--memory: the program itself needs most of that, use at least %s",
			report.Bytes(leastToLend))}
	}
	l.cfg.Memory = sysinfo.TensorsWithin(l.Memory)
	l.cfg.Cores = min(cmp.Or(l.cfg.Cores, max(1, sysinfo.Cores()/2)), sysinfo.Cores())
	if l.cfg.Cache = l.cache; l.MaxDownload > 0 {
		l.cfg.Carry = -1 // what it carried for others would not be counted
	}
	l.cfg.Links, _ = userdir.Runs.Path() // without these folders, nothing outlasts the process
	l.Folder, _ = userdir.Downloaded.Path()
	joining := l.cfg
	joining.LAN = "any" // stands in for the links to come
	return joining.Check()
}

// restrain applies the limits that hold for the whole process, and logs all of them.
func (l *lending) restrain() {
	runtime.GOMAXPROCS(l.cfg.Cores) // hashing and converting would use all cores
	debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), l.Memory-sysinfo.ForProcess(0)/2))
	line := fmt.Sprintf("lending %s and %s", counted(l.cfg.Cores, "core"), report.Bytes(l.Memory))
	if hours := l.Hours.String(); hours != "" {
		line += ", " + hours + " local time"
	}
	if l.MaxDownload > 0 {
		line += "; a run may download " + report.Bytes(l.MaxDownload)
	}
	if l.Say(line); sysinfo.LowerPriority() != nil {
		l.Say("the system doesn't let this process lower its priority")
	}
}

// used returns the memory that Go holds. It leaves out mapped files, which the system can take back.
func (l *lending) used() int64 {
	held := func() int64 {
		s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		metrics.Read(s)
		return int64(s[0].Value.Uint64() - s[1].Value.Uint64())
	}
	if held() > l.Memory {
		debug.FreeOSMemory() // garbage is no reason to leave a run
	}
	return held()
}

// join takes part in one start of a run. It doesn't wait through a pause, because the owner's next run may be another.
func (l *lending) join(ctx context.Context, j *team.Job) error {
	cfg := l.cfg
	cfg.Link, cfg.ComputeOnly, cfg.OnNotice = j.Link, j.Islands, l.Say
	cfg.MapPorts = l.n.mapsPorts(&cfg)
	var told time.Time
	cfg.Progress = func(p shoal.Progress) {
		if ctx.Err() != nil {
			extendDeadline(ctx)
		}
		if p.Phase == shoal.Training && time.Since(told) >= progressEvery {
			told = time.Now()
			l.Say(fmt.Sprintf("step %d of %d, with %s", p.Step, p.Steps, counted(p.Peers, "peer")))
		}
	}
	obs := newObservers(&cfg)
	obs.add(func(live *shoal.Live) {
		j.Joined(live.Status)
		l.endIdle()
	})
	defer l.serveIdle()
	stopServing, err := observe(&cfg, obs, "")
	if err != nil {
		return err
	}
	defer stopServing()
	defer time.AfterFunc(time.Second, debug.FreeOSMemory)          // by then nothing refers to the run
	defer context.AfterFunc(ctx, func() { extendDeadline(ctx) })() // handing over takes time
	kept, folders := rundir.NewSpareModel(&cfg, obs.live.Load, ""), rundir.NewSpareCheckpoints(&cfg, obs.live.Load)
	r, err := shoal.Run(peer.Counting(ctx, j.Received), cfg)
	folders.Tidy("", r != nil && err == nil)
	if live := obs.live.Load(); live != nil {
		l.Say("this machine has computed " + counted(int(live.Computed()), "sample"))
	}
	if kept.Dir != "" && err == nil {
		l.Say("the owner was not there at the end, so the trained model is in " + rundir.Absolute(kept.Dir))
	}
	return err
}

func (l *lending) serveIdle() {
	if l.idle != nil {
		return
	}
	var err error
	if l.idle, err = localapi.Serve(idleLender{&l.Lender}); err != nil {
		l.Say(fmt.Sprintf("`shoal status` won't find this process: %v", err))
	}
}

func (l *lending) endIdle() {
	if l.idle != nil {
		l.idle.Close()
		l.idle = nil
	}
}

// idleLender is the localapi.Source of a lender that is in no run.
type idleLender struct{ lender *team.Lender }

var errIdle = errors.New("it lends this machine, and is in no run now")

func (i idleLender) Status() shoal.Status {
	return shoal.Status{Version: status.Version, PID: os.Getpid(), Loss: report.Number(math.NaN()),
		Lending: hideSecrets(withFlags(i.lender.Doing())),
		Members: []status.Member{}, Waiting: []string{}, Faults: []status.Fault{}, Banned: []status.Ban{}}
}

func (idleLender) Recover(context.Context) error         { return errIdle }
func (idleLender) Readmit(context.Context, string) error { return errIdle }
func (idleLender) CanPause() error                       { return errIdle }
func (idleLender) Pause(...string)                       {}

// secrets matches every form of a link, even if its end is cut off: whole, as RUN-ID.SECRET, and as a code or token.
var secrets = regexp.MustCompile(
	`(?i)shoal(-team)?:[a-z2-7]{8,}|[0-9a-f]{32}\.[0-9a-f]+|\b[a-z2-7]{4}(-[a-z2-7]{4}){3}\b`)

// hideSecrets is for text that was written for a run's members, whose advice may have a link in it.
func hideSecrets(line string) string { return secrets.ReplaceAllString(line, "[secret]") }

// withoutSecrets is a log. Each Write must have whole lines.
type withoutSecrets struct{ io.Writer }

func (w withoutSecrets) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.Writer, hideSecrets(string(p)))
	return len(p), err
}
