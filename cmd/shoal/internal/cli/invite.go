package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"shoal/peer"
)

func (a *app) inviteCommand() *cobra.Command {
	var c selector
	var only string
	cmd := &cobra.Command{
		Use:        "invite [RUN-ID]",
		SuggestFor: []string{"link", "links", "share", "qr"},
		Short:      "Show the links and QR codes of a run on this machine",
		Long: "Show the links of a run that one of your processes on this machine has joined.\n" +
			"Members train and vote, volunteers only compute, and watchers only see the page.\n" +
			"The QR code is the volunteers' if the run takes any, and else the members'.\n" +
			"With --for, the screen shows nothing of the other roles, so others may see it.",
		Example: "  shoal invite\n" +
			"  shoal invite --for watchers\n" +
			"  shoal invite --for members | head -1    # only the link",
		RunE: func(cmd *cobra.Command, args []string) error { return a.invite(cmd.Context(), &c, args, only) },
	}
	c.add(cmd)
	cmd.Flags().StringVar(&only, "for", "",
		"show all links of one `role`, and its QR code: members, volunteers or watchers")
	return cmd
}

var roles = []peer.Role{peer.Member, peer.Volunteer, peer.Watcher}

// invite prints the links of a running run. only names a role, or is empty.
func (a *app) invite(ctx context.Context, c *selector, args []string, only string) error {
	role := slices.IndexFunc(roles, func(r peer.Role) bool { return r.String() == strings.TrimSuffix(only, "s") })
	if role < 0 && only != "" {
		return wrongInput{fmt.Errorf("--for: %.40q is not allowed here, use members, volunteers or watchers", only)}
	}
	p, err := c.findRun(args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	in, err := p.Invitation(ctx)
	if err != nil {
		return err
	}
	if _, err := peer.ParseLink(in.Link); err != nil {
		return fmt.Errorf("process %d has no link at the moment: try again", p.PID)
	}
	w, screen := ways(in), terminal(a.stdout) > 0
	ownsTerminal(a.stdout) // on Windows, this turns on the QR code's colours
	lines := append(w.all(), linkWarning)
	if role >= 0 {
		if err := w.offers(roles[role]); err != nil {
			return err
		}
		lines = w.ofRole(roles[role], screen)
	} else if screen {
		lines = w.overview()
	}
	_, err = fmt.Fprintln(a.stdout, strings.Join(lines, "\n"))
	return unlessGone(err)
}

// offers fails if the run has no link for a role.
func (w ways) offers(role peer.Role) error {
	switch {
	case role == peer.Volunteer && w.guest() != role:
		return errors.New("this run takes no volunteers: that needs islands, and trust.volunteers in the run file")
	case role == peer.Watcher && len(w.Pages) == 0:
		return errors.New("this peer serves no page to watch: ask the one that started the run, or use --page")
	}
	return nil
}

// overview returns one link for each role, below a QR code. It fits 24 rows, unless a link is too long for one.
func (w ways) overview() []string {
	lines := w.qr(w.guest())
	_, use := w.best(w.guest())
	whose := "`shoal invite --for ROLE` shows all links of a role"
	if len(lines) > 0 {
		whose = fmt.Sprintf("QR code     the %ss'; `shoal invite --for ROLE` shows another", w.guest())
	}
	lines = append(lines, whose)
	for _, role := range roles {
		if link, _ := w.best(role); w.offers(role) == nil {
			lines = append(lines, labeled(role.String()+"s", link))
		}
	}
	return append(lines, fmt.Sprintf("the %ss' link is %s", w.guest(), use), linkWarning)
}

// qr draws a role's page as a QR code, if a phone can open it.
func (w ways) qr(role peer.Role) []string {
	if address := w.page(role); pageReach(address) > peer.ThisMachine {
		return qrLines(address)
	}
	return nil
}

// ofRole returns all links of one role, and nothing from which a stronger link could be made. In a pipe the link comes
// first. On a screen the QR code comes last, so that it doesn't scroll away.
func (w ways) ofRole(role peer.Role, screen bool) (lines []string) {
	may := linkWarning
	switch role {
	case peer.Member:
		lines = w.members()
	case peer.Volunteer:
		lines = []string{w.link(role).String()}
	case peer.Watcher:
		lines, may = []string{w.page(role)}, "watchers see the run's progress, but can't join or read the data"
	}
	lines = append(lines, w.browsers(role)...)
	if code := w.qr(role); screen && code != nil {
		address := w.page(role)
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasSuffix(line, address) })
		lines = append(append(lines, code...), labeled(role.String()+"s", address),
			labeled("", "for browsers"+usableFrom[pageReach(address)]))
	}
	return append(lines, may)
}
