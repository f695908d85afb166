package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"shoal"
	"shoal/cmd/shoal/internal/recipe"
	"shoal/report"
)

// longIsland is the time above which the loss of an island hurts, and few tabs stay long enough to finish one.
const longIsland = 2 * time.Minute

func islandsInWords(islands, inner int) string {
	return fmt.Sprintf("%d islands, rounds of %s", islands, counted(inner, "step"))
}

// roundRows adds the rows of a plan for islands.
func roundRows(row func(name, value, note string), p *shoal.Plan) {
	r := p.Rounds
	row("received in a round", report.Bytes(r.RoundBytes), "per site")
	if r.WorkerBytes > 0 {
		row("a worker's traffic", report.Bytes(r.WorkerBytes), "per round, both directions together")
	} else if r.Workers > 0 {
		row("workers", "no help", "they need more islands, or more company")
	}
	row("island", seconds(r.IslandSeconds), measuredOn(p))
	if r.IslandSeconds > longIsland.Seconds() {
		row("", "", "a death costs that much: lower train.inner")
	}
	if link := bitRate(p.LinkBits); link == 0 {
		row("exchange", "left out", "say how fast the network is with --link")
	} else {
		row("exchange", seconds(r.ExchangeSeconds), fmt.Sprintf("after each round, at %s a second", link.String()))
	}
	row("round", seconds(r.RoundSeconds), "")
	row("a step is worth", fmt.Sprintf("%.0f%%", 100*r.Worth), "of a step without islands, roughly")
}

// optionsTable compares the ways to reach the same loss.
func optionsTable(options shoal.PlanOptions) string {
	var b strings.Builder
	b.WriteString("To reach the same loss, fastest first:\n")
	for _, o := range options.Sorted() {
		name := map[string]string{"alone": "one peer alone", "sharded": "all peers, sharded",
			"pipeline": "all peers, split by layers"}[o.Mode]
		if o.Islands > 0 {
			name = islandsInWords(o.Islands, o.Inner)
		}
		took := func(s float64) string { return clock(time.Duration(min(s, 1e9) * float64(time.Second))) }
		fmt.Fprintf(&b, "  %-32s %9d steps %10s\n", name, o.Steps, took(o.Seconds))
		if o.DownloadSeconds >= 1 {
			fmt.Fprintf(&b, "    %-46s %10s\n", "of that, to download the model", took(o.DownloadSeconds))
		}
	}
	if islands, plain := options.Islands.Steps, options.Alone.Steps; islands > 0 {
		fmt.Fprintf(&b, "Islands need about %.1f times the tokens. That estimate comes from small models.\n",
			float64(islands)/float64(plain))
	}
	return b.String()
}

// proposal is the part of `shoal init` that chooses how to train on a given network.
type proposal struct {
	cfg  shoal.PlanConfig
	link bitRate

	memory   byteSize
	strategy string // the user's choice, or ""
}

// apply changes r to the way that reaches its loss first, if the flags describe a network. Otherwise it says
// how long a fine-tuning run takes.
func (p *proposal) apply(a *app, o *overrides, r *shoal.RunFile) error {
	cmd := o.cmd
	given := cmd.Flags().Changed("peers") && r.Model.From == "" // with a parent, it has chosen the batch
	for _, name := range []string{"link", "wifi", "latency", "memory", "workers", "worker-speed"} {
		given = given || cmd.Flags().Changed(name)
	}
	switch {
	case !given && o.survey == nil:
		return nil
	case !given:
		chosen := recipe.Of(*r, o.survey)
		seconds, err := chosen.StepSeconds(cmd.Context(), o.survey, p.cfg.Peers)
		if err == nil {
			fmt.Fprintln(a.stderr, timeInWords(chosen, seconds, p.cfg.Peers))
		}
		return err
	case cmd.Flags().Changed("islands"):
		return wrongInput{errors.New("--link chooses the number of islands: leave out --islands, " +
			"or leave out --link and --peers and ask `shoal plan` about the result")}
	case p.link == 0 || p.cfg.Peers < 1 || p.cfg.Peers+p.cfg.Workers < 2:
		return wrongInput{errors.New("to choose how to train, give both the line and the devices, " +
			"as in --link 100Mbit --peers 4")}
	}
	if cmd.Flags().Changed("strategy") {
		p.strategy = r.Mesh.Strategy
	}
	return p.choose(cmd.Context(), a.stderr, r)
}

// choose changes r to the way that fits and reaches its loss first, and tells w about all ways.
func (p *proposal) choose(ctx context.Context, w io.Writer, r *shoal.RunFile) error {
	fmt.Fprintln(w, "measuring this machine for a few seconds ...")
	p.cfg.RunFile, p.cfg.Link, p.cfg.Memory = r, float64(p.link), int64(p.memory)
	if p.strategy == "pipeline" { // the plan then chooses its microbatch and its backups
		r.Mesh.Strategy = "fsdp"
	}
	plan, err := shoal.MakePlan(ctx, p.cfg)
	if err != nil {
		return err
	}
	ways := plan.Options.Sorted()
	if len(ways) > 0 {
		fmt.Fprint(w, optionsTable(plan.Options))
	}
	if p.strategy != "" {
		mode := "sharded"
		if p.strategy == "pipeline" {
			mode = p.strategy
		}
		ways = slices.DeleteFunc(ways, func(o shoal.PlanOption) bool { return o.Mode != mode })
	}
	if len(ways) == 0 {
		return p.nothingFits(plan)
	}
	best := ways[0]
	switch *r = best.Apply(*r); {
	case p.strategy != "":
		fmt.Fprintf(w, "The run file is set up for %s, as --strategy says.\n", p.strategy)
	case best.Mode == "alone":
		fmt.Fprintln(w, "On this line, other peers would only slow the run down. Start it without --peers.")
	default:
		fmt.Fprintln(w, "The run file is set up for the first of these.")
	}
	if best.Mode == "pipeline" && best.Backups == 0 {
		fmt.Fprintln(w, "It has no backups: if a peer dies, the run goes back to its last checkpoint.")
	}
	if best.Mode == "islands" { // homes are further apart than the machines of a LAN
		r.Mesh.Timing = "wan"
	}
	return nil
}

// nothingFits returns the refusal for a plan that has no way to offer.
func (p *proposal) nothingFits(plan *shoal.Plan) error {
	what, cure := "no way to train fits", lessMemory(plan)
	switch {
	case p.strategy != "" && len(plan.Options.Sorted()) > 0:
		what, cure = "--strategy "+p.strategy+" doesn't fit", "leave out --strategy"
	case plan.PipelinePeers > plan.Peers:
		cure = fmt.Sprintf("the split by layers fits with --peers %d; or offer more --memory", plan.PipelinePeers)
	}
	return wrongInput{fmt.Errorf("%s on %s with %s each: %s", what, counted(plan.Peers, "peer"),
		report.Bytes(plan.LimitBytes), cure)}
}
