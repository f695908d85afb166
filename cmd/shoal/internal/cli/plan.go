package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/locate"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/report"
)

func (a *app) planCommand() *cobra.Command {
	var cfg shoal.PlanConfig
	var memory byteSize
	var link bitRate
	var asJSON bool
	var o *overrides
	cmd := &cobra.Command{
		Use:        "plan RUN.yaml",
		SuggestFor: []string{"estimate", "forecast", "dry-run"},
		Short:      "Predict what a run needs, and how fast it will be",
		Long: "Predict what a run of equal peers needs before anyone joins. Memory and traffic\n" +
			"come from formulas. The step time is measured by computing one peer's share on\n" +
			"this machine for a few seconds; of a large model, only a part is computed. The\n" +
			"model's weights are neither needed nor fetched. Run it on an idle machine.",
		Example: "  shoal plan run.yaml --peers 4 --link 100Mbit --latency 20ms\n" +
			"  shoal plan run.yaml --peers 8 --memory 2GiB --cores 2\n" +
			"  shoal plan run.yaml --peers 2 --here 2 --cores 1     # both on this machine\n" +
			"  shoal plan run.yaml --peers 4 --json > plan.json     # for up --plan",
		Args: takesRunFile,
	}
	f := cmd.Flags()
	addNetworkFlags(cmd, &cfg, &link)
	f.IntVar(&cfg.Here, "here", 1, "`number` of peers that share this machine, as in a testnet")
	f.Var(&memory, "memory", "memory that each peer offers, as in 512MiB or 4GiB "+
		"(default: this machine's default offer, divided by --here)")
	f.IntVar(&cfg.Cores, "cores", 0, "cores per peer (default: all)")
	f.StringVar(&cfg.Kernel, "kernel", "", kernelUsage)
	f.StringVar(&cfg.Device, "device", "", deviceUsage)
	f.BoolVar(&asJSON, "json", false, "print JSON")
	o = &overrides{cmd: cmd, noWeights: true}
	overrideData(o)
	overrideFrom(o)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		for name, n := range map[string]int{"peers": cfg.Peers, "here": cfg.Here} {
			if n <= 0 { // the library would treat 0 as 1
				return wrongInput{fmt.Errorf("--%s: %d is not allowed here, use 1 or more", name, n)}
			}
		}
		if cfg.RunFile, err = a.runFile(first(args), o); err != nil {
			return err
		}
		cfg.Memory, cfg.Link = int64(memory), float64(link)
		p, err := shoal.MakePlan(cmd.Context(), cfg)
		if err != nil {
			return err
		}
		if from := cfg.RunFile.Model.From; locate.Name(from) != from && p.Obstacle == pretrained.ErrNoWeights.Error() {
			p.Obstacle = "" // the run fetches them
		}
		if asJSON {
			return a.printJSON(p)
		}
		return printPlan(a.stdout, p)
	}
	return cmd
}

// addNetworkFlags adds the flags that describe the devices and their lines.
func addNetworkFlags(cmd *cobra.Command, cfg *shoal.PlanConfig, link *bitRate) {
	f := cmd.Flags()
	f.IntVar(&cfg.Peers, "peers", 1, "`number` of equal peers")
	f.Var(link, "link", "bits per second that each peer can send and receive, as in 100Mbit, 1Gbit or 10MB "+
		"(default: ignore the network)")
	f.BoolVar(&cfg.SharedLink, "wifi", false, "all peers share --link, as on one Wi-Fi")
	f.DurationVar(&cfg.Latency, "latency", 0, "one-way travel `time` of a message, as in 20ms")
	f.IntVar(&cfg.Workers, "workers", 0, "`number` of further devices that only compute islands, such as browser tabs")
	f.Float64Var(&cfg.WorkerSpeed, "worker-speed", 0.4, "their speed as a `share` of a peer's")
}

// printPlan prints p in a table of at most 80 columns.
func printPlan(w io.Writer, p *shoal.Plan) error {
	var b strings.Builder
	name := p.Name
	if p.Parent != "" {
		name += ", from " + p.Parent
	}
	mode := fmt.Sprintf("%s, %s, %s", p.Strategy, counted(p.Backups, "backup"), counted(p.Peers, "peer"))
	if r := p.Rounds; r != nil {
		mode = fmt.Sprintf("%s, %s, %s", islandsInWords(r.Islands, r.Inner), counted(p.Peers, "site"),
			counted(r.Workers, "worker"))
	}
	fmt.Fprintf(&b, "%s\n%s\n%s\n\n", name, p.Model, mode)
	row := func(name, value, note string) {
		fmt.Fprintln(&b, strings.TrimRight(fmt.Sprintf("%-23s %14s  %s", name, value, note), " "))
	}
	if p.BaseBytes == 0 {
		row("parameters", report.Count(p.ModelParameters), "")
	} else {
		row("parameters", report.Count(p.ModelParameters), "in the adapters")
		row("base", report.Bytes(p.BaseBytes), basePlace(p))
	}
	if p.LongestSample > 0 {
		row("longest chat", report.Grouped(int64(p.LongestSample), ","), "tokens")
	}
	row("memory between steps", report.Bytes(p.RestBytes), "per peer, tensors only")
	row("memory in a step", report.Bytes(p.PeakBytes),
		"per peer; offer at least "+report.Bytes(setting.RoundUp(max(p.OfferBytes, setting.MinMemory))))
	fits := "this is enough"
	if !p.Fits {
		fits = "THIS IS TOO LITTLE"
	}
	row("memory offered", report.Bytes(p.LimitBytes), fits)
	row("the whole process", report.Bytes(p.ProcessBytes), "in a step, with the program; roughly")
	if p.DownloadBytes > 0 {
		row("download", report.Bytes(p.DownloadBytes), "of the model, once per joining peer")
	}
	if p.DownloadSeconds > 0 {
		row("download time", seconds(p.DownloadSeconds), "at most, before the first step")
	}
	if p.Rounds != nil {
		roundRows(row, p)
	} else {
		stepRows(row, p)
	}
	row("step", seconds(p.StepSeconds), "")
	if p.PassSteps > 0 {
		row("one pass over the data", seconds(float64(p.PassSteps)*p.StepSeconds), counted(p.PassSteps, "step"))
	}
	if took, steps := float64(p.Steps)*p.StepSeconds, counted(p.Steps, "step"); p.DownloadSeconds > 0 {
		row("the run", seconds(p.DownloadSeconds+took), steps+", and the download")
	} else if p.Steps != p.PassSteps {
		row("the run", seconds(took), steps)
	}
	all, alone := p.SamplesPerSecond, p.AloneSamplesPerSecond
	row("samples", threeDigits(all), "per second, all peers together")
	if alone > 0 {
		row("samples alone", threeDigits(alone), "per second, one such peer alone")
	}
	if len(p.Options.Sorted()) > 1 {
		b.WriteString("\n" + optionsTable(p.Options))
	}
	if ways := p.Options.Sorted(); alone <= all && len(ways) > 1 && ways[0].Mode == "alone" && p.DownloadSeconds > 0 {
		b.WriteString("\nThe download costs more time than the other peers save. Start without --peers:\n" +
			"training then begins at once, and they enter when they are ready.\n")
	}
	if alone > all && p.Rounds == nil {
		fmt.Fprintf(&b, "\n%d peers are slower than one: %s samples a second, and %s alone.\n"+
			"Train alone, or raise train.batch to do more work for the same traffic.\n",
			p.Peers, threeDigits(all), threeDigits(alone))
	}
	if !p.Fits {
		b.WriteString("\nTo need less memory, " + lessMemory(p) + ".\n")
	}
	if way := pipelineThatFits(p); way != "" {
		b.WriteString(way + ".\n")
	}
	if p.Scaled {
		b.WriteString("\nThe times are scaled up from a small part of the run.\n")
	}
	if p.Scaled && p.PassSteps == 0 {
		b.WriteString("No data is named, so every sample is taken to fill model.context.\n")
	}
	if p.Obstacle != "" {
		fmt.Fprintf(&b, "\nThis run can't start yet: %s.\n", p.Obstacle)
	}
	_, err := io.WriteString(w, b.String())
	return unlessGone(err)
}

func stepRows(row func(name, value, note string), p *shoal.Plan) {
	row("received in a step", report.Bytes(p.StepTraffic), "per peer, unpacked; each sends as much")
	row("received in the run", report.Bytes(p.RunTraffic), "with retry and evaluation")
	row("packed to", fmt.Sprintf("%.0f%%", 100*p.Packed), "wire.packing: "+p.Packing)
	row("microbatches", fmt.Sprintf("%d of %d", p.Share, p.Microbatches), "per step, on the busiest peer")
	row("computing", seconds(p.ComputeSeconds), measuredOn(p))
	if p.NetworkSeconds == nil {
		row("network", "left out", "say how fast it is with --link")
	} else {
		link := bitRate(p.LinkBits)
		row("network", seconds(*p.NetworkSeconds), fmt.Sprintf("packed bytes at %s a second", link.String()))
	}
}

func measuredOn(p *shoal.Plan) string {
	return fmt.Sprintf("%s, %s, %s here", p.Backend, counted(p.Cores, "core"), counted(p.Here, "peer"))
}

// lessMemory names the remedies for what takes the most memory: the parameters' state, or the activations.
func lessMemory(p *shoal.Plan) string {
	switch {
	case p.NeedBytes > p.PeakBytes/2 && p.BaseBytes > 0:
		return "lower lora.rank, or set lora.layers"
	case p.NeedBytes > p.PeakBytes/2 && p.Rounds != nil:
		return "use LoRA, or no islands"
	case p.NeedBytes > p.PeakBytes/2:
		return "plan more peers, or use LoRA"
	case p.Share > 1:
		return "use a smaller train.batch, shorter samples or more peers"
	}
	return "use a smaller train.microbatch or shorter samples"
}

// pipelineThatFits names the split by layers that would do, unless that is what was planned.
func pipelineThatFits(p *shoal.Plan) string {
	if p.PipelinePeers == 0 || p.Strategy == "pipeline" && p.Backups == 0 && p.PipelinePeers <= p.Peers {
		return ""
	}
	return fmt.Sprintf("%d such peers would do, with mesh.strategy: pipeline and mesh.backups: 0", p.PipelinePeers)
}

// basePlace says where a peer keeps the base of a LoRA run.
func basePlace(p *shoal.Plan) string {
	if p.LimitBytes < p.BaseOfferBytes {
		return "read from disk; in memory from " + report.Bytes(setting.RoundUp(p.BaseOfferBytes))
	}
	if p.BaseHeldBytes < p.BaseBytes && p.Strategy == "pipeline" {
		return "up to " + report.Bytes(p.BaseHeldBytes) + " on a peer, in memory"
	}
	return "on each peer, in memory"
}

// seconds formats a duration for display.
func seconds(s float64) string {
	switch {
	case s < 0.01:
		return fmt.Sprintf("%.2f ms", 1000*s)
	case s < 1:
		return fmt.Sprintf("%.0f ms", 1000*s)
	case s < 100:
		return fmt.Sprintf("%.2f s", s)
	case s < 100*3600:
		return roughly(time.Duration(s * float64(time.Second)))
	}
	return fmt.Sprintf("%.0f days", s/(24*3600))
}

// readPlan reads the output of `shoal plan --json` and checks that it matches run and peers. It returns nil if file is
// empty.
func readPlan(file string, run *shoal.RunFile, peers int) (*shoal.Plan, error) {
	if file == "" {
		return nil, nil
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, wrongInput{fmt.Errorf("--plan: %w", err)}
	}
	p := new(shoal.Plan)
	if err := json.Unmarshal(text.UTF8(b), p); err != nil {
		var kind *json.UnmarshalTypeError
		if errors.As(err, &kind) {
			err = fmt.Errorf("%s can't be a %s", kind.Field, kind.Value)
		}
		return nil, wrongInput{fmt.Errorf("--plan: %s is not a plan, make one with shoal plan --json (%w)", file, err)}
	}
	if err := p.Check(run, peers); err != nil {
		return nil, wrongInput{fmt.Errorf("--plan: %s: %w", file, err)}
	}
	return p, nil
}

// comparePlan adds the plan's predictions to the report. p may be nil.
func comparePlan(r *shoal.Report, p *shoal.Plan) {
	if p == nil {
		return
	}
	if r.Islands != nil && r.Steps > r.ResumedStep { // its views always change, since sites enter one by one
		r.Plan = &report.Plan{}
		r.Plan.Rest.Measured, r.Plan.Received.Measured = r.Measured()
	}
	r.Planned(float64(p.RestBytes), math.Round(float64(p.RunTraffic)/float64(r.Steps)), p.StepSeconds)
}
