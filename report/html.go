//go:build !js

package report

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"slices"
	"strconv"
	"strings"

	"shoal/internal/text"
)

//go:embed report.html.tmpl
var pageText string

// A page is the data for the report.html template.
type page struct {
	*Report
	Chart  *chart
	Timing *timing
	Rows   []row
	Hashes []stepHash
	AnyBackup,
	AnyBase bool
	AnyRetry bool
	Carrying []string

	Devices       []deviceRow // on islands
	DevicesHidden int

	Answers       *Previews // cleaned; nil if there is nothing to show
	Helpers       []Contributor
	HelpersHidden int
}

// A row is a peer and the figures derived for its table row. Shares are in percent.
type row struct {
	*Peer
	SampleShare, OwnedShare float64
	Rest                    int64
	Kinds                   []kind
}

// A kind is one category of memory at rest. Width is its percentage of the largest peer's total.
type kind struct {
	Name, Class string
	Bytes       int64
	Width       float64
}

type stepHash struct {
	Step int
	Hash string
}

// HTML returns the content of report.html, a self-contained page without scripts.
func (r *Report) HTML() ([]byte, error) {
	t, err := template.New("report").Funcs(template.FuncMap{
		"bytes": func(v any) string { return Bytes(int64(toFloat(v))) },
		"count": Count, "grouped": grouped, "seconds": seconds, "short": shortID, "percent": percent,
		"loss":  func(v any) string { return lossText(toFloat(v)) },
		"rate":  rate,
		"share": share, "millis": millis,
		"width":  func(part float64) string { return fmt.Sprintf("%.2f", 100*part) },
		"title":  func(s string) string { return strings.ToUpper(s[:1]) + s[1:] },
		"ms":     func(v float64) string { return millis(Number(v)) },
		"off":    func(c Compared) string { return signed(c.Off()) },
		"period": func(seconds float64) string { return millis(Number(1000 * seconds)) },
		"slope":  func(v Number) string { return percent(float64(v)) },
		"legs":   (*Peer).legs,
		"line":   text.Line, "device": r.namer(),
		"picture": func(url string) template.URL { return template.URL(url) }, // Previews.Clean has checked it
	}).Parse(pageText)
	if err != nil {
		return nil, fmt.Errorf("report page: %w", err)
	}
	var b bytes.Buffer
	if err := t.Execute(&b, r.page()); err != nil {
		return nil, fmt.Errorf("report page: %w", err)
	}
	return b.Bytes(), nil
}

func toFloat(v any) float64 {
	switch v := v.(type) {
	case Number:
		return float64(v)
	case float64:
		return v
	case int64:
		return float64(v)
	}
	return 0
}

// Language, LastLoss and Steps64 are for the template.
func (p *page) Language() bool    { return p.LossUnit == PerToken }
func (p *page) LastLoss() float64 { return p.lastLoss() }
func (p *page) Steps64() int64    { return int64(p.Steps) }

// Pipeline is for the template. LegsInTimeline reports whether the peers' last legs are also those of TimelineStep.
func (p *page) Pipeline() bool { return p.pipeline() }
func (p *page) LegsInTimeline() bool {
	return p.pipeline() && len(p.Views) > 0 && p.Views[len(p.Views)-1].Step < p.TimelineStep
}

// Pictures is for the template. It reports whether the previews are those of a vision model.
func (p *page) Pictures() bool { return len(p.Answers.Items) > 0 && p.Answers.Items[0].Picture != "" }

// namer returns a function that gives a peer's name, or else the end of its id.
func (r *Report) namer() func(id string) string {
	names := map[string]string{}
	for _, c := range r.Contributors {
		names[c.Peer] = c.Name
	}
	return func(id string) string { return label(names[id], id, text.MaxName) }
}

// maxShown limits the number of faults and devices that the page lists.
const maxShown = 100

// ShownFaults returns the faults that the page lists, and FaultsHidden counts the rest.
func (p *page) ShownFaults() []Fault { return p.Faults[:min(len(p.Faults), maxShown)] }
func (p *page) FaultsHidden() int    { return len(p.Faults) - len(p.ShownFaults()) }

func (r *Report) page() *page {
	p := &page{Report: r, Chart: r.chart(1000, 1000), Timing: r.timing(), Carrying: r.carrying()}
	p.Answers, p.Helpers = r.Previews.Clean(), r.Contributors[:min(len(r.Contributors), maxShown)]
	p.HelpersHidden = len(r.Contributors) - len(p.Helpers)
	if r.Islands != nil {
		p.Timing = nil
		p.Devices, p.DevicesHidden = r.deviceRows(maxShown)
	}
	largest := int64(0)
	for i := range r.Peers {
		largest = max(largest, r.Peers[i].rest())
	}
	for i := range r.Peers {
		q := &r.Peers[i]
		p.AnyBackup = p.AnyBackup || q.BackupBytes > 0
		p.AnyBase = p.AnyBase || q.BaseBytes > 0
		p.AnyRetry = p.AnyRetry || q.Retries > 0
		row := row{
			Peer:        q,
			SampleShare: 100 * share(q.Samples, r.samples()),
			OwnedShare:  100 * share(q.ParametersOwned, r.ModelParameters),
			Rest:        q.rest(),
		}
		for _, k := range []kind{
			{Name: "parameters", Class: "k1", Bytes: q.ParameterBytes},
			{Name: "gradients", Class: "k2", Bytes: q.GradientBytes},
			{Name: "optimizer", Class: "k3", Bytes: q.OptimizerBytes},
			{Name: "backups", Class: "k4", Bytes: q.BackupBytes},
			{Name: "base", Class: "k6", Bytes: q.BaseBytes},
		} {
			k.Width = 100 * share(k.Bytes, largest)
			row.Kinds = append(row.Kinds, k)
		}
		p.Rows = append(p.Rows, row)
	}
	for step, hash := range r.StepHashes {
		n, err := strconv.Atoi(step)
		if err != nil {
			n = -1
		}
		p.Hashes = append(p.Hashes, stepHash{n, hash})
	}
	slices.SortFunc(p.Hashes, func(a, b stepHash) int { return a.Step - b.Step })
	return p
}
