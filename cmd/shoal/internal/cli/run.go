package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/cluster"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
)

const (
	tokenVariable = "SHOAL_TOKEN"
	maxTokenFile  = 4 << 10 // bytes
)

// clusterFlags holds the flags that override what the scheduler says.
type clusterFlags struct {
	cluster.Place
	tokenFile string
	wait      time.Duration
}

func (a *app) runCommand() *cobra.Command {
	n := nodeFlags{page: noPage}
	var c clusterFlags
	o := &overrides{}
	cmd := &cobra.Command{
		Use:        "run RUN.yaml --token-file FILE",
		SuggestFor: []string{"torchrun", "srun", "cluster"},
		Short:      "For clusters: start or join a run, one command on every machine",
		Long: "Run one peer of a batch job. All peers use the same command and token, and may\n" +
			"start in any order. Rank 0 starts the run unless it is going already; the others\n" +
			"join it. A peer that is restarted joins again. Rank, size and address come from\n" +
			"the variables of torchrun or Slurm, or from the name of a Kubernetes pod.\n" +
			"Make the token with `openssl rand -hex 16 > token`.",
		Example: "  shoal run run.yaml --token-file token --out model/\n" +
			"  shoal run run.yaml --token-file token --at head:4001 --peers 4 --rank 0",
		Args: takesRunFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			if cfg.RunFile, err = a.runFile(first(args), o); err != nil {
				return err
			}
			if err := c.apply(&cfg); err != nil {
				return err
			}
			if !cfg.Cluster.First { // one peer is enough to log the run and to keep the model
				n.track, cfg.Cluster.Out, cfg.Out = trackFlags{}, cfg.Out, ""
			}
			n.resumeCommand = func(dir string) string { return resumeLine(cmd, cmd, args, dir) }
			return a.node(cmd.Context(), &n, cfg)
		},
	}
	n.add(cmd)
	o.cmd = cmd
	overrideData(o)
	overrideFrom(o)
	f := cmd.Flags()
	f.Lookup("out").Usage += ", or none (default: a new folder named after the run)"
	f.StringVar(&c.tokenFile, "token-file", "",
		"`file` with a secret of at least 16 characters that all peers share (default: the variable "+tokenVariable+")")
	f.StringVar(&c.Job, "job", "", "`name` that tells apart the runs of one token (default: the scheduler's job id)")
	f.StringVar(&c.At, "at", "", "`address` of rank 0, host:port (default: from the scheduler)")
	f.IntVar(&c.Rank, "rank", -1, "this peer's `number`, from 0; -1 takes it from the scheduler")
	f.IntVar(&c.Peers, "peers", 0, "number of peers to wait for (default: from the scheduler)")
	f.DurationVar(&c.wait, "wait", 10*time.Minute, "how long to wait for the other peers")
	return cmd
}

// apply completes cfg from the flags and the environment.
func (c *clusterFlags) apply(cfg *shoal.Config) error {
	token, err := c.token()
	if err != nil {
		return wrongInput{err}
	}
	p, err := cluster.Read(os.Getenv, podHostname())
	if err != nil {
		return wrongInput{err}
	}
	if c.Rank >= 0 {
		p.Rank = c.Rank
	}
	p.At, p.Peers, p.Job = cmp.Or(c.At, p.At), cmp.Or(c.Peers, p.Peers), cmp.Or(c.Job, p.Job)
	if err := checkPlace(p); err != nil {
		return err
	}
	if c.Rank >= p.Peers {
		return wrongInput{fmt.Errorf("--rank: %d peers have the ranks 0 to %d", p.Peers, p.Peers-1)}
	}
	if c.wait <= 0 {
		return wrongInput{errors.New("--wait: give a time, as in 90s or 10m")}
	}
	cfg.Peers = p.Peers
	cfg.Cluster = &shoal.Cluster{Token: token, Job: p.Job, At: p.At, First: p.Rank == 0, Wait: c.wait}
	if cfg.Cores = cmp.Or(cfg.Cores, p.Cores); p.Here > 1 {
		cfg.Cores = cmp.Or(cfg.Cores, max(1, sysinfo.Cores()/p.Here))
		cfg.Memory = cmp.Or(cfg.Memory, sysinfo.ForTensors(p.Here))
	}
	if wrong, ok := errors.AsType[*shoal.ConfigError](cfg.Check()); ok && wrong.Field == "cluster" {
		return wrongInput{errors.New(wrong.Err.Error())} // there is no flag of that name
	}
	return nil
}

func checkPlace(p cluster.Place) error {
	var missing []string
	if p.At == "" {
		missing = append(missing, "--at HOST:PORT")
	}
	if p.Peers == 0 {
		missing = append(missing, "--peers N")
	}
	if p.Rank < 0 {
		missing = append(missing, "--rank N")
	}
	if len(missing) > 0 {
		return wrongInput{fmt.Errorf("neither torchrun, Slurm nor Kubernetes says where this peer belongs: add %s",
			strings.Join(missing, " "))}
	}
	return checkPeers(p.Peers)
}

// token reads the token. It ignores surrounding space and the encoding that an editor has chosen.
func (c *clusterFlags) token() (string, error) {
	if c.tokenFile == "" {
		if token := strings.TrimSpace(os.Getenv(tokenVariable)); token != "" {
			return token, nil
		}
		return "", errors.New("`shoal run` needs a token that all peers share: make one with " +
			"`openssl rand -hex 16 > token` and add --token-file token. To start a run by hand, use `shoal up`")
	}
	f, err := os.Open(c.tokenFile)
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxTokenFile+1))
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	if len(b) > maxTokenFile {
		return "", fmt.Errorf("--token-file: %s has more than %d bytes, so it is not a token", c.tokenFile, maxTokenFile)
	}
	return string(bytes.TrimSpace(text.UTF8(b))), nil
}

// podHostname returns this machine's name. In a pod it includes the service's domain, which is in /etc/hosts.
func podHostname() string {
	name, _ := os.Hostname() // without it, the flags must say everything
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		if full, err := net.LookupCNAME(name); err == nil {
			return strings.TrimSuffix(full, ".")
		}
	}
	return name
}
