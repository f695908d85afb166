package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/reportdir"
	"shoal/internal/text"
)

// makeFolder creates the report's folder and checks that it is writable, so that a mistake shows before training
// starts. undo removes the folder if it is empty.
func makeFolder(folder string) (undo func(), err error) {
	if folder == "" {
		return func() {}, nil
	}
	if undo, err = durable.MakeFolder(folder); err != nil {
		return nil, wrongInput{fmt.Errorf("--report: %w", err)}
	}
	return undo, nil
}

// writeReport is Report.Write, but says which of the user's files have made way.
func (a *app) writeReport(r *shoal.Report, folder string, asJSON bool) error {
	say := func(line string) { fmt.Fprintln(a.progressTo(asJSON), text.Line(line)) }
	_ = reportdir.MakeWay(folder, say) // Write tries again, and reports any error
	return r.Write(folder)
}

// finish writes and prints the report of a finished run. It prints the report even if writing fails.
func (a *app) finish(r *shoal.Report, folder string, asJSON bool) error {
	var failed error
	if folder != "" {
		failed = a.writeReport(r, folder, asJSON)
	}
	if asJSON {
		text, err := r.JSON()
		if err == nil {
			_, err = a.stdout.Write(text)
			err = unlessGone(err)
		}
		if err != nil {
			err = fmt.Errorf("print the report: %w", err)
		}
		return errors.Join(failed, err)
	}
	if failed != nil {
		folder = ""
	}
	return errors.Join(failed, a.summary(r, folder))
}

// summary prints the main results of a run. folder is where the report was written, or empty.
func (a *app) summary(r *shoal.Report, folder string) error {
	width := terminal(a.stdout)
	if width == 0 {
		width = defaultWidth
	}
	var b bytes.Buffer
	fmt.Fprintln(&b)
	if err := r.Table(&b, width); err != nil {
		return err
	}
	fmt.Fprintln(&b)
	if err := r.FaultTable(&b); err != nil {
		return err
	}
	if e := r.Eval; e != nil {
		fmt.Fprintf(&b, "accuracy    %.2f%% on held-out samples, loss %.4f\n", 100*e.Accuracy, float64(e.Loss))
	}
	if p := r.Parent; p != nil {
		fmt.Fprintf(&b, "parent      %s (hash %.12s)\n", p.Name, p.Hash)
	}
	if r.ResumedStep > 0 {
		fmt.Fprintf(&b, "resumed     from the checkpoint of step %d; times, bytes and samples count from there\n",
			r.ResumedStep)
	}
	fmt.Fprintf(&b, "time        %.1f s, %s samples/s", r.WallSeconds, text.Rate(r.SamplesPerSecond))
	if r.EvalSeconds > 0 {
		fmt.Fprintf(&b, ", plus %.1f s for evaluations", r.EvalSeconds)
	}
	fmt.Fprintln(&b)
	if p := r.Plan; p != nil && p.Step != nil {
		fmt.Fprintf(&b, "plan        a step took %s instead of %s: %+.0f%%; bytes %+.1f%%, memory %+.1f%%\n",
			seconds(p.Step.Measured), seconds(p.Step.Planned), 100*p.Step.Off(), 100*p.Received.Off(), 100*p.Rest.Off())
	}
	fmt.Fprintf(&b, "state hash  %s\n", r.StateHash)
	printKept(&b, r)
	warnIfWorse(&b, r)
	if r.Tainted {
		fmt.Fprintf(&b, "warning     %s\n", r.Warning())
	}
	if folder != "" {
		fmt.Fprintf(&b, "report      %s\n", filepath.Join(folder, "report.html"))
	}
	_, err := a.stdout.Write(b.Bytes())
	return unlessGone(err)
}

// printKept says which step train.keep: best has chosen.
func printKept(w io.Writer, r *shoal.Report) {
	k := r.Kept
	if k == nil {
		return
	}
	fmt.Fprintf(w, "kept        step %d, with the lowest held-out loss: %.4f, accuracy %.2f%%\n",
		k.Step, float64(k.Loss), 100*k.Accuracy)
	if k.Step != r.Steps {
		fmt.Fprintf(w, "its hash    %s\n", k.StateHash)
	}
	if k.Step == 0 {
		fmt.Fprintln(w, "warning     training didn't help, so the model is unchanged: try a lower train.lr")
	}
}

// warnIfWorse warns if the last step's model is kept although its held-out loss is above the first one, or NaN.
func warnIfWorse(w io.Writer, r *shoal.Report) {
	if r.Kept != nil || r.Eval == nil || len(r.Evals) == 0 || r.Eval.Loss <= r.Evals[0].Loss {
		return
	}
	fmt.Fprintf(w, "warning     training didn't help, the held-out loss rose from %.4f to %.4f: "+
		"try a lower train.lr, or train.keep: best\n", float64(r.Evals[0].Loss), float64(r.Eval.Loss))
}
