package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/cmd/shoal/internal/track"
)

// trackFlags holds the experiment tracker flags that all training commands share.
type trackFlags struct{ tensorboard, mlflow string }

func (t *trackFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&t.tensorboard, "tensorboard", "", "`folder` to log the run to, for TensorBoard (default: none)")
	f.StringVar(&t.mlflow, "mlflow", "",
		"`URL` of an MLflow server to log the run and the model to, as in http://localhost:5000 (default: none)")
}

// tracking passes a run's progress to the trackers and the display.
type tracking struct {
	*track.Tracker
	display *display
	result  track.Result
}

// open checks that the trackers are usable. The caller should use the result's History and Progress methods as the
// run's callbacks, and defer a call to its close method.
func (t *trackFlags) open(ctx context.Context, d *display, joins bool) (*tracking, error) {
	cfg := track.Config{TensorBoard: t.tensorboard, MLflow: t.mlflow, Joins: joins, Notice: d.Notice}
	tracker, err := track.Open(ctx, cfg)
	return &tracking{Tracker: tracker, display: d}, err
}

func (t *tracking) Progress(p shoal.Progress) {
	t.Tracker.Progress(p)
	t.display.Progress(p)
}

// ended records the run's result. model is the folder where the model should have been saved, or empty.
func (t *tracking) ended(r *shoal.Report, err error, model string) {
	if _, paused := errors.AsType[*shoal.PausedError](err); paused || errors.Is(err, errInterrupted) {
		t.result.Stopped = true
		return
	}
	if t.result.Report = r; err == nil {
		t.result.Model = rundir.Absolute(model)
	}
}

// close flushes the remaining data to the trackers. Call it last, so that a slow tracker doesn't delay the report.
func (t *tracking) close() { t.Close(t.result) }
