package cli

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	helpWidth = 80 // columns
	fewFlags  = 12 // up to this many flags are listed without groups
)

// A group is a heading in the help, and the names under it in their order.
type group struct {
	title string
	names []string
}

var commandGroups = []group{
	{"Train", []string{"train", "show", "up", "run", "testnet", "init", "plan"}},
	{"Join", []string{"invite", "join", "lend", "doctor", "relay"}},
	{"Watch and repair a run", []string{"status", "pause", "checkpoint", "check", "recover", "readmit"}},
	{"Use a model", []string{"chat", "sample", "eval", "merge", "export", "tokens"}},
	{"Tools", []string{"devices", "cache", "bench", "completion", "version"}},
}

// flagGroups serves all commands, so that a flag is under the same heading everywhere.
var flagGroups = []group{
	{"Model and data", []string{"run", "data", "columns", "skip-bad", "model", "from", "lora", "qlora", "adapter",
		"full", "other-data", "cache"}},
	{"Text", []string{"prompt", "system", "no-history", "tokens", "temperature", "top-k", "top-p"}},
	{"Training", []string{"steps", "epochs", "batch", "context", "seed", "islands", "strategy", "reshard", "recompute",
		"packing", "timeout"}},
	{"Peers", []string{"token-file", "peers", "team", "rank", "at", "job", "wait", "here", "weights", "browsers",
		"workers", "worker-speed"}},
	{"Hardware", []string{"memory", "cores", "device", "kernel", "compute-only"}},
	{"Output", []string{"out", "checkpoint", "save-every", "checkpoint-every", "resume", "report", "plan", "json"}},
	{"Network", []string{"link", "wifi", "latency", "lan", "via", "relay", "page", "listen", "announce",
		"no-port-mapping", "carry", "identity", "new-links"}},
	{"What others see", []string{"about", "public-about", "by", "preview", "name"}},
	{"Page on the internet", []string{"domain", "acme", "page-url"}},
	{"Monitoring", []string{"tensorboard", "mlflow", "metrics"}},
	{"Faults", []string{"kill", "stop", "leave", "join", "slow", "soak"}},
	{"General", []string{"verbose", "help"}},
}

// printUsage prints the help that follows a command's description. Examples come first.
func printUsage(cmd *cobra.Command) error {
	var text string
	if cmd.HasExample() {
		text = "Examples:\n" + cmd.Example + "\n\n"
	}
	if cmd.HasAvailableSubCommands() {
		text += "Usage:\n  " + cmd.CommandPath() + " COMMAND\n" + commandsHelp(cmd) + flagsHelp(cmd) +
			"\nRun \"" + strings.Replace(cmd.CommandPath(), "shoal", "shoal help", 1) +
			" COMMAND\" to see a command's flags.\n"
	} else {
		text += "Usage:\n  " + cmd.UseLine() + "\n" + flagsHelp(cmd)
	}
	_, err := fmt.Fprint(cmd.OutOrStderr(), text)
	return err
}

// checkHelpTopic makes `shoal help` name a command that doesn't exist. Cobra would print the help of its parent.
func checkHelpTopic(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // it has just been added
	help.Args = func(_ *cobra.Command, args []string) error {
		if cmd, rest, _ := root.Find(args); cmd.HasSubCommands() && len(rest) > 0 {
			return onlyCommands(cmd, rest)
		}
		return nil
	}
}

func commandsHelp(cmd *cobra.Command) string {
	entries := map[string]string{}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			entries[c.Name()] = fmt.Sprintf("  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
		}
	}
	if cmd.HasParent() {
		return inGroups(entries, nil, "Commands")
	}
	return inGroups(entries, commandGroups, "Commands")
}

// flagStart matches the first line of a flag in pflag's layout. The lines that continue it are indented further.
var flagStart = regexp.MustCompile(`^  (?:-\w,|   ) --(\S+)`)

// flagsHelp has pflag lay out all flags together, so that all groups get the same columns.
func flagsHelp(cmd *cobra.Command) string {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.AddFlagSet(cmd.LocalFlags())
	all.AddFlagSet(cmd.InheritedFlags())
	entries, name := map[string]string{}, ""
	for line := range strings.Lines(all.FlagUsagesWrapped(helpWidth)) {
		if m := flagStart.FindStringSubmatch(line); m != nil {
			name = m[1]
		}
		entries[name] += line
	}
	if len(entries) <= fewFlags {
		return inGroups(entries, nil, "Flags")
	}
	return inGroups(entries, flagGroups, "Flags")
}

// inGroups moves the entries, which are keyed by name, under their headings. Those that no group lists come last, under
// the heading rest, so the help can't miss any.
func inGroups(entries map[string]string, groups []group, rest string) (text string) {
	for _, g := range append(slices.Clone(groups), group{rest, slices.Sorted(maps.Keys(entries))}) {
		var body string
		for _, name := range g.names {
			body += entries[name]
			delete(entries, name)
		}
		if body != "" {
			text += "\n" + g.title + ":\n" + body
		}
	}
	return text
}
