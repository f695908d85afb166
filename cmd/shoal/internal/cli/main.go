// Package cli is the shoal program: it parses flags and prints the output, and package shoal does the work. It can be
// imported so that the test binary of package e2e can act as the program.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/cache"
	"shoal/internal/sysinfo"
	"shoal/internal/text"
	"shoal/internal/version"
	"shoal/internal/work"
	"shoal/peer"
)

// Exit codes. Shells expect exitInterrupted after Ctrl-C.
const (
	exitOK          = 0
	exitFailed      = 1
	exitWrongInput  = 2
	exitInterrupted = 130
)

var errInterrupted = errors.New("interrupted")

// Main runs the program in this process, and exits.
func Main() {
	runtime.MemProfileRate = 0 // nothing reads the memory profile, and its records are never freed
	if limit := sysinfo.GoLimit(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit)
	}
	if os.Getenv("GOGC") == "" {
		sysinfo.LimitGarbage()
	}
	signs := make(chan struct{}, 1)
	ctx, cancel := context.WithCancelCause(context.WithValue(context.Background(), signsKey{}, signs))
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(signals, syscall.SIGHUP) // sent when the terminal closes
	}
	go func() {
		<-signals
		cancel(errInterrupted)
		if saving := awaitForcedExit(signals, signs); saving {
			fmt.Fprintln(os.Stderr, "\nshoal: quit without waiting, so the last steps may not be saved")
		}
		os.Exit(exitInterrupted)
	}()
	signal.Ignore(syscall.SIGPIPE) // keep training when a reader such as head exits
	os.Exit(Run(ctx, os.Args[1:], os.Stdin, pipe{os.Stdout}, pipe{os.Stderr}))
}

// app holds what all commands share: the standard streams and the global flags.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	verbose        bool
	log            *slog.Logger // nil unless verbose
	bars           *display     // shows long work on stderr, unless a run's display does
	atExit         []func()     // run after the command
}

// printJSON prints a command's result as indented JSON.
func (a *app) printJSON(result any) error {
	e := json.NewEncoder(a.stdout)
	e.SetIndent("", "  ")
	return e.Encode(result)
}

// wrongInput marks an error caused by the user's flags or files.
type wrongInput struct{ error }

func (e wrongInput) Unwrap() error { return e.error }

// Run runs the program and returns its exit code. It prints an error as one line on stderr. If a run file has several
// problems, each gets its own line.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr, bars: newDisplay(stderr)}
	root := a.root()
	root.SetArgs(args)
	err := root.ExecuteContext(work.With(ctx, a.bars.Work))
	a.bars.Close()
	for _, f := range a.atExit {
		defer f() // after any error is printed
	}
	if err == nil || errors.Is(err, errReaderGone) {
		return exitOK
	}
	code := exitFailed
	var wrong *shoal.ConfigError
	var paused *shoal.PausedError
	switch {
	case errors.As(err, &paused): // endPaused has already told the user
		return exitInterrupted
	case errors.Is(err, errTold):
		return exitFailed
	case errors.Is(context.Cause(ctx), errInterrupted):
		code, err = exitInterrupted, errInterrupted
	case errors.Is(err, errInterrupted):
		code = exitInterrupted
	case errors.As(err, &wrong):
		code, err = exitWrongInput, flagError(wrong)
	case errors.As(err, &wrongInput{}) || errors.Is(err, peer.ErrBadLink):
		code = exitWrongInput
	}
	var faulty faultyFile
	if errors.As(err, &faulty) && len(faulty.Faults) > 1 {
		fmt.Fprintf(stderr, "shoal: %s", withFlags(faulty.list()))
		return code
	}
	fmt.Fprintf(stderr, "shoal: %s\n", text.Line(withFlags(err.Error())))
	return code
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "shoal",
		Short: "Train one neural network on many devices",
		Long: "Shoal trains one neural network on many devices, fully sharded: each peer holds\n" +
			"a part of the model, and the result does not depend on how many peers there are.",
		Example: "  shoal train my-notes.txt             train on a text, then try the model\n" +
			"  shoal init > run.yaml                write a run file with your own settings\n" +
			"  shoal up run.yaml --peers 3          start that run; prints a link\n" +
			"  shoal join LINK                      join it from another terminal or machine\n" +
			"  shoal join LINK --memory 4GiB        more memory means a larger share\n" +
			"  source <(shoal completion bash)      enable completion (also zsh and fish)",
		Version:       version.Long(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		RunE:          onlyCommands,
	}
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetUsageFunc(printUsage)
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return wrongInput{fmt.Errorf("%w, see `%s --help`", badFlag(cmd, err), cmd.CommandPath())}
	})
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		a.log = a.logger()
		err := expandHomeInPaths(cmd, args)
		folder, _ := cmd.Flags().GetString("cache") // most commands have the default
		cmd.SetContext(cache.With(cmd.Context(), cache.At(folder)))
		return err
	}
	root.PersistentFlags().BoolVar(&a.verbose, "verbose", false, "write a detailed log to stderr")
	root.AddCommand(a.trainCommand(), cached(a.initCommand()), a.upCommand(), a.joinCommand(), a.runCommand(),
		a.withTeam(a.inviteCommand()), a.lendCommand(),
		a.relayCommand(), a.doctorCommand(), a.testnetCommand(), cached(a.showCommand()), cached(a.planCommand()),
		a.chatCommand(), a.sampleCommand(), a.evalCommand(), a.mergeCommand(), a.exportCommand(), a.tokensCommand(),
		a.checkpointCommand(), a.checkCommand(), a.devicesCommand(), a.statusCommand(), a.recoverCommand(),
		a.readmitCommand(), a.pauseCommand(), a.cacheCommand(), a.benchCommand(), a.tabCommand(), &cobra.Command{
			Use:   "version",
			Short: "Print the version",
			Args:  takes(0, ""),
			Run:   func(*cobra.Command, []string) { fmt.Fprintln(a.stdout, version.Long()) },
		})
	checkHelpTopic(root)
	requireDecimal(root)
	return root
}

// logger returns nil unless --verbose is set. It also routes or silences the libraries' logs for the whole process.
func (a *app) logger() *slog.Logger {
	if !a.verbose {
		peer.LogTo(slog.DiscardHandler)
		log.SetOutput(io.Discard)
		return nil
	}
	h := slog.NewTextHandler(a.stderr, &slog.HandlerOptions{Level: slog.LevelDebug})
	peer.LogTo(h)
	return slog.New(h)
}

// onlyCommands is the RunE of a command that only groups subcommands.
func onlyCommands(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		_, name, _ := strings.Cut(cmd.CommandPath(), " ")
		return wrongInput{fmt.Errorf("unknown command %q%s, see `%s`",
			args[0], unknownCommand(cmd, args[0]), strings.TrimSpace("shoal help "+name))}
	}
	return cmd.Help()
}

// takes requires exactly n arguments. what describes them in the error.
func takes(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < n:
			return wrongInput{fmt.Errorf("`%s` needs %s, see `%[1]s --help`", cmd.CommandPath(), what)}
		case len(args) > n && cmd.Flags().Lookup("run") != nil:
			return wrongInput{fmt.Errorf("`%s` takes the run file as a flag: --run %s", cmd.CommandPath(), args[n])}
		case len(args) > n:
			return wrongInput{fmt.Errorf("`%s` does not take %q, see `%[1]s --help`", cmd.CommandPath(), args[n])}
		}
		return nil
	}
}
