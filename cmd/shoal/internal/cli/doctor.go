package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/doctor"
	"shoal/internal/text"
)

// errTold ends the program with exitFailed when the reason has been printed already.
var errTold = errors.New("see above")

func (a *app) doctorCommand() *cobra.Command {
	var cfg doctor.Config
	var asJSON, noMapping bool
	cmd := &cobra.Command{
		Use:        "doctor [LINK]",
		SuggestFor: []string{"diagnose", "ping", "netcheck"},
		Short:      "Check whether this machine can join a run, and say why not",
		Long: "Check this machine's network and, given a link, the way to that run. It takes at\n" +
			"most ten seconds and doesn't join. The last line names the first fault and what\n" +
			"to do about it. The exit code is 0 if there is none.",
		Example: "  shoal doctor shoal:...\n" +
			"  shoal doctor --relay example.org:4001",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := (&shoal.Config{Listen: cfg.Listen, Relay: cfg.Relay}).Check(); err != nil {
				return err
			}
			if len(args) > 0 {
				if cfg.Link, err = linkIn(cmd.Context(), args); err != nil {
					return err
				}
			}
			cfg.MapPorts, cfg.Log = !noMapping && cfg.Link+cfg.Relay != "", a.log
			r, err := doctor.Examine(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			if r.Verdict = withFlags(r.Verdict); asJSON {
				err = a.printJSON(r)
			} else {
				printChecks(a.stdout, r)
			}
			if err == nil && !r.OK {
				return errTold
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.Relay, "relay", "", "`address` of a meeting point to check, and to look at this machine from")
	f.StringSliceVar(&cfg.Via, "via", nil, "`address` of a peer to ask for the run RUN-ID.SECRET")
	f.StringSliceVar(&cfg.Listen, "listen", nil, "`address` to listen on, to check a forwarded port (default: any port)")
	f.BoolVar(&noMapping, "no-port-mapping", os.Getenv(noPortMapping) != "", "don't ask the router to forward a port")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// printChecks prints a paragraph for each check, and the verdict. Faults are marked with an exclamation mark.
func printChecks(w io.Writer, r *doctor.Result) {
	var b strings.Builder
	paragraph := func(label, words string) {
		for _, line := range wrapped(text.Line(words), defaultWidth-len(label)) {
			b.WriteString(label + line + "\n")
			label = strings.Repeat(" ", len(label))
		}
	}
	for _, c := range r.Checks {
		mark := " "
		if c.Fault {
			mark = "!"
		}
		paragraph(fmt.Sprintf("%-10s %s ", c.Name, mark), c.Text)
	}
	paragraph("=> ", r.Verdict)
	io.WriteString(w, b.String())
}
