package cli

import (
	"strings"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/internal/setting"
)

// flagAdvice pairs each of the library's phrases, which name Go fields, with one that names flags.
var flagAdvice = strings.NewReplacer(
	setting.UseCPU, "compute with --device cpu",
	setting.CPUInstead, "--device cpu uses the processor",
	setting.ShareGPU, "to share it, use --device cuda:",
	setting.NameCheckpoint, "give the folder of the checkpoints too, as --checkpoint DIR",
	setting.Resume, "continue with --resume",
	setting.ResumeFromLast, "resume from the last checkpoint with shoal up --resume",
	setting.OmitPeers, "leave out --peers",
	setting.WaitForPeers, "add --peers N to wait for them",
	setting.AddVia, "add --via HOST:PORT",
	setting.JoinVia, "shoal join --via HOST:PORT ",
	setting.UseRelay, "start the run with --relay HOST:PORT",
	setting.NewJob, "for a new run, give another --job or another token",
	setting.NewLinks, "add --new-links to replace it",
	setting.NameOut, "name a folder, as in --out ~/model",
	setting.NameFiles, "as in --data ",
	setting.TrainingFiles, "use --data for training files",
	setting.OtherImages, "use --data to train on other images",
	setting.OmitFiles, "leave out --data",
	setting.JoinWithFiles, "can run shoal join LINK --data ",
	setting.NameFrom, "give its folder as --from DIR",
	setting.Merge, "merge it into its base model with shoal merge BASE ADAPTER --out DIR",
	setting.OpenAdapter, "give its base as the model, and this one as --adapter",
	setting.OfferMore, "raise --memory to keep all of it",
	setting.OtherCache, "give another folder as --cache DIR",
	setting.OmitFrom, "leave out --from",
	setting.JoinWithFrom, "can run shoal join LINK --from ",
	setting.AllowOtherData, "add --other-data",
	setting.NameLink, "as in --link 100Mbit",
	setting.ShowLogs, "--verbose shows where",
	setting.SkipBad, "leave them out with --skip-bad",
	setting.NameColumns, "add --columns ",
	setting.PlanAgain, "make another with shoal plan --json",
)

// withFlags rewrites a message of the library for users of the command line. It works on text because messages also
// arrive from other peers. It replaces only whole phrases, so a path that merely looks like a field is left alone.
func withFlags(message string) string { return flagAdvice.Replace(message) }

// liveWithFlags is a run whose status gives advice in terms of flags.
type liveWithFlags struct{ localapi.Source }

func (l liveWithFlags) Status() shoal.Status {
	s := l.Source.Status()
	s.Stuck = withFlags(s.Stuck)
	return s
}
