package status

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// maxDevices limits the table of devices, because every tab that ever helped has a record.
const maxDevices = 32

// round describes the current round. Rounds begin at multiples of Inner, and the last one may be short.
func (s *Status) round() string {
	inner := max(1, s.Islands.Inner)
	rounds := (s.Steps + inner - 1) / inner
	if s.Step >= s.Steps {
		return fmt.Sprintf("%d of %d, done", rounds, rounds)
	}
	return fmt.Sprintf("%d of %d, %d of %d islands done; a round is %d step%s", s.Step/inner+1, rounds,
		s.Islands.Done, s.Islands.Islands, inner, plural(inner))
}

// copied reports whether the status is a site's, as told to a device that only computes. Its phase is then the site's.
func (s *Status) copied() bool {
	return s.Islands != nil && !slices.ContainsFunc(s.Members, func(m Member) bool { return m.Peer == s.Peer })
}

// sitesSurvival is Survival on islands. Every site holds the whole model, so only the log's majority matters.
func (s *Status) sitesSurvival() string {
	const workers = "; devices that only compute may leave at any time"
	quorum := max(0, s.Voters-1) / 2
	switch {
	case s.InView() <= 1:
		return "not the death of its only site" + workers
	case quorum == 0:
		return fmt.Sprintf("not the death of %s, the only voter (more voters need 3 sites); "+
			"any other device may leave at any time", short(s.voter()))
	case quorum == 1:
		return fmt.Sprintf("the death of any 1 site: the log has %d voters%s", s.Voters, workers)
	}
	return fmt.Sprintf("the death of any %d sites at once: the log has %d voters%s", quorum, s.Voters, workers)
}

// devices writes one row per device: the sites, the others that are here, and then those that are not.
func (s *Status) devices(b *bytes.Buffer) {
	group := func(d Device) int {
		return slices.Index([]bool{d.Here && d.Role == "site", d.Here && d.Out == "", d.Out != "", true}, true)
	}
	list := slices.SortedStableFunc(slices.Values(s.Islands.Devices), func(a, b Device) int {
		return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(b.Islands, a.Islands))
	})
	w := tabwriter.NewWriter(b, 0, 0, gap, ' ', 0)
	fmt.Fprintln(w, "device\trole\tkind\tislands\tnow")
	var hidden, here int
	for i, d := range list {
		if i >= maxDevices && d.Peer != s.Peer {
			if hidden++; d.Here {
				here++
			}
			continue
		}
		role := cut(d.Role, 9)
		if d.Peer == s.Leader {
			role += ", leader"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%7d\t%s\n", label(d.Name, d.Peer, 20), role, cut(d.Kind, 7), d.Islands, d.activity())
	}
	w.Flush()
	if hidden > 0 {
		fmt.Fprintf(b, "and %d more, of which %d here; --json lists all\n", hidden, here)
	}
}

func (d Device) activity() string {
	switch {
	case d.Out != "":
		return "put out"
	case !d.Here:
		return "gone"
	case d.Island > 0:
		return fmt.Sprintf("computing island %d", d.Island)
	}
	return "waiting"
}

// disputes names the devices with a disagreement that nobody could decide.
func (s *Status) disputes() string {
	var names []string
	for _, d := range s.Islands.Devices {
		if d.Disputes > 0 && d.Out == "" {
			names = append(names, short(d.Peer))
		}
	}
	if len(names) == 0 {
		return ""
	}
	if len(names) > maxDevices {
		names = append(names[:maxDevices], "and others")
	}
	return strings.Join(names, ", ") + " disagreed with another device, and no third could decide"
}
