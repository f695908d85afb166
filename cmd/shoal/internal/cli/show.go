package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
	"shoal/model"
	"shoal/report"
)

func (a *app) showCommand() *cobra.Command {
	o := &overrides{}
	var samples int
	cmd := &cobra.Command{
		Use:        "show FILE...",
		SuggestFor: []string{"preview", "inspect", "data"},
		Short:      "Show what a model will learn from your files",
		Long: "Read the files as training would. Print a few samples with the learned tokens\n" +
			"marked, counts and lengths, what is held out or left out, and the classes of\n" +
			"pictures. FILE can also be a run file.",
		Example: "  shoal show questions.xlsx --from smol\n" +
			"  shoal show log.csv --from smol --columns Entry,Summary\n" +
			"  shoal show pictures/\n" +
			"  shoal show tune.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			return takes(max(1, len(args)), "a file or folder of data, or a run file")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if samples < 0 {
				return wrongInput{fmt.Errorf("--samples: %d is not allowed here, use 0 or more", samples)}
			}
			file := ""
			if o.data = &args; isRunFile(args) || args[0] == "-" {
				file, o.data = args[0], new([]string)
			}
			if file == "" { // as `shoal train` reads them
				o.peers = 1
			}
			run, err := a.runFile(file, o)
			if err != nil {
				return err
			}
			p, err := openPreview(cmd.Context(), *run)
			if err != nil {
				return err
			}
			defer p.Close()
			return p.print(a.stdout, samples)
		},
	}
	o.cmd, o.onlyData = cmd, true
	overrideFrom(o)
	o.records.add(cmd)
	cmd.Flags().IntVar(&samples, "samples", 3, "number of samples to print")
	return cmd
}

// A preview is a run's data, opened to be looked at.
type preview struct {
	*task.Task
	evaluated int                  // data.eval; the task has all held-out samples
	tokenizer *tokenizer.Tokenizer // nil if tokens are bytes, or have no text
}

func openPreview(ctx context.Context, run shoal.RunFile) (*preview, error) {
	p := &preview{evaluated: run.Data.Eval}
	if run.Data.Files() {
		run.Data.Eval = 1 << 24
	}
	var err error
	if p.Task, err = task.New(ctx, run, task.Inputs{DataOnly: true}); err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	if p.Parent != nil && (!run.Data.Bytes() || p.Manifest.Tokenized) {
		p.tokenizer, _ = tokenizer.Load(p.Parent) // without one, the ids are shown
	}
	return p, nil
}

// showFirstSample prints the first sample of a run that learns a language.
func showFirstSample(ctx context.Context, w io.Writer, run shoal.RunFile) error {
	if !run.Model.Language() {
		return nil
	}
	p, err := openPreview(ctx, run)
	if err != nil {
		return err
	}
	defer p.Close()
	err = p.printSample(w, "sample      the first one; `shoal show FILE` prints more", p.Data, 0)
	fmt.Fprintln(w)
	return err
}

func (p *preview) print(w io.Writer, samples int) error {
	if p.Manifest != nil {
		for i, line := range p.DataSummary() {
			fmt.Fprintf(w, "%-12s%s\n", []string{"data", "notice"}[min(i, 1)], text.Line(withFlags(line)))
		}
	}
	held := 0
	if p.Eval != nil {
		held = p.Eval.Len()
	}
	fmt.Fprintf(w, "samples     %s to train on, %s held out", grouped(p.Data.Len()), grouped(held))
	if held > p.evaluated {
		fmt.Fprintf(w, "; data.eval limits an evaluation to %s of these", grouped(p.evaluated))
	}
	fmt.Fprintln(w)
	if !p.Run.Model.Language() {
		return p.printClasses(w)
	}
	if err := p.printLengths(w); err != nil {
		return err
	}
	n := min(samples, p.Data.Len())
	for k := range n {
		i := k * p.Data.Len() / n
		if err := p.printSample(w, "\nsample "+grouped(i+1), p.Data, i); err != nil {
			return err
		}
	}
	if held == 0 || samples == 0 {
		return nil
	}
	return p.printSample(w, "\nheld-out sample 1", p.Eval, 0)
}

func grouped(n int) string { return report.Grouped(int64(n), ",") }

// printClasses prints how many pictures each class has.
func (p *preview) printClasses(w io.Writer) error {
	counts := make([][2]int, p.Run.Model.Classes)
	var b model.Batch
	for part, set := range []fsdp.Dataset{p.Data, p.Eval} {
		for i := 0; set != nil && i < set.Len(); i++ {
			if err := set.Read([]int{i}, &b); err != nil {
				return err
			}
			counts[b.Labels[0]][part]++
		}
	}
	fmt.Fprintf(w, "\n%10s %10s  class\n", "train", "held out")
	for class, n := range counts {
		name := fmt.Sprint(class)
		if class < len(p.Classes) {
			name = text.Line(p.Classes[class])
		} else if n == [2]int{} {
			continue
		}
		fmt.Fprintf(w, "%10s %10s  %s\n", grouped(n[0]), grouped(n[1]), name)
	}
	return nil
}

// marked is the tokens of one sample, and which of them count in the loss.
type marked struct {
	ids     []int32
	learned []bool
}

func markedTokens(set fsdp.Dataset, i int, b *model.Batch) (s marked, err error) {
	if err := set.Read([]int{i}, b); err != nil {
		return s, err
	}
	n := len(b.Labels)
	for n > 1 && b.Labels[n-1] < 0 { // padding
		n--
	}
	s = marked{append(slices.Clone(b.Tokens[:n]), max(0, b.Labels[n-1])), []bool{false}}
	for _, label := range b.Labels[:n] {
		s.learned = append(s.learned, label >= 0)
	}
	return s, nil
}

// printLengths prints how long the chats are. Samples of running text are all alike.
func (p *preview) printLengths(w io.Writer) error {
	if p.Run.Data.Source != "chat" {
		return nil
	}
	var b model.Batch
	var lengths []int
	all, learned := 0, 0
	for i := range p.Data.Len() {
		s, err := markedTokens(p.Data, i, &b)
		if err != nil {
			return err
		}
		lengths, all = append(lengths, len(s.ids)), all+len(s.ids)
		learned += len(slices.DeleteFunc(s.learned, func(is bool) bool { return !is }))
	}
	slices.Sort(lengths)
	fmt.Fprintf(w, "lengths     %s to %s tokens, median %s\n",
		grouped(lengths[0]), grouped(lengths[len(lengths)-1]), grouped(lengths[len(lengths)/2]))
	fmt.Fprintf(w, "learned     %s of the %s tokens that are trained on\n", grouped(learned), grouped(all))
	return nil
}

// The marks around what is learned. Few texts have them.
const beginLearned, endLearned = "⟦", "⟧"

func (p *preview) printSample(w io.Writer, title string, set fsdp.Dataset, i int) error {
	s, err := markedTokens(set, i, new(model.Batch))
	if err != nil {
		return err
	}
	var b strings.Builder
	for from, to := 0, 0; from < len(s.ids); from = to {
		for to < len(s.ids) && s.learned[to] == s.learned[from] {
			to++
		}
		part := shorten(p.decode(s.ids[from:to], from == 0))
		if s.learned[from] {
			part = beginLearned + part + endLearned
		}
		b.WriteString(part)
	}
	fmt.Fprintf(w, "%s: %s, of which %sthese%s are learned\n",
		title, counted(len(s.ids), "token"), beginLearned, endLearned)
	learning := false
	for line := range strings.Lines(b.String()) {
		line = strings.TrimSuffix(line, "\n")
		if isTerminal(w) {
			line, learning = highlight(line, learning)
		}
		fmt.Fprintln(w, "  │", line)
	}
	return nil
}

// highlight colors what is learned in a line. on says whether the line begins, and then ends, within it.
func highlight(line string, on bool) (string, bool) {
	const green, plain = "\x1b[32m", "\x1b[0m"
	colored := strings.NewReplacer(beginLearned, green+beginLearned, endLearned, endLearned+plain).Replace(line)
	if on {
		colored = green + colored
	}
	if at := max(strings.LastIndex(line, beginLearned), strings.LastIndex(line, endLearned)); at >= 0 {
		on = strings.HasPrefix(line[at:], beginLearned)
	}
	return colored + plain, on
}

// decode returns the text of some tokens. Characters that could drive a terminal or pass for a mark are escaped.
func (p *preview) decode(ids []int32, atStart bool) string {
	var raw []byte
	switch {
	case p.tokenizer != nil:
		d := p.tokenizer.NewDecoder(atStart)
		for _, id := range ids {
			raw = append(raw, d.Next(id)...)
		}
		raw = append(raw, d.Flush()...)
	case p.Run.Data.Bytes():
		for _, id := range ids {
			raw = append(raw, byte(id))
		}
	default:
		return " " + strings.Trim(fmt.Sprint(ids), "[]") + " "
	}
	var b strings.Builder
	for _, r := range string(raw) {
		if (unicode.IsGraphic(r) || r == '\n' || r == '\t') && !strings.ContainsRune(beginLearned+endLearned, r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(fmt.Sprintf("%+q", r), "'"))
		}
	}
	return b.String()
}

// shorten leaves out the middle of a long text.
func shorten(s string) string {
	const kept = 300 // characters at each end
	r := []rune(s)
	if len(r) < 3*kept {
		return s
	}
	return fmt.Sprintf("%s … (%s more characters) … %s", string(r[:kept]), grouped(len(r)-2*kept), string(r[len(r)-kept:]))
}
