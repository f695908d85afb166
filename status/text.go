package status

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	plain "shoal/internal/text"
	"shoal/report"
)

const (
	width  = 80 // columns
	margin = 10 // columns for a paragraph's label
	gap    = 2  // between columns
)

// Sort orders members by rank; those without one come last, by id.
func Sort(members []Member) {
	slices.SortFunc(members, func(a, b Member) int {
		if a.Rank < 0 || b.Rank < 0 {
			return cmp.Or(cmp.Compare(b.Rank, a.Rank), cmp.Compare(a.ID, b.ID))
		}
		return cmp.Compare(a.Rank, b.Rank)
	})
}

// Write writes s to w in the format of `shoal status`. Lines have at most 80 columns, and control characters in text
// from other peers never reach the terminal.
func (s *Status) Write(w io.Writer) error {
	var b bytes.Buffer
	if s.Lending != "" {
		paragraph(&b, "here", fmt.Sprintf("shoal lend, process %d", s.PID))
		paragraph(&b, "now", s.Lending)
		_, err := w.Write(b.Bytes())
		return err
	}
	paragraph(&b, "run", fmt.Sprintf("%s  %s", s.Name, cut(s.RunID, 16)))
	if s.About != "" {
		paragraph(&b, "about", s.About)
	}
	if s.By != "" {
		paragraph(&b, "by", s.By)
	}
	paragraph(&b, "here", fmt.Sprintf("peer %s, process %d", s.named(s.Peer), s.PID))
	if s.Stuck != "" && len(s.Members) == 0 { // this peer is between two starts of the run
		paragraph(&b, "step", fmt.Sprintf("%d of %d", s.Step, s.Steps))
		paragraph(&b, "now", s.Stuck)
		_, err := w.Write(b.Bytes())
		return err
	}
	paragraph(&b, "step", s.progress())
	if s.Islands != nil {
		paragraph(&b, "round", s.round())
	}
	if s.Eval != nil {
		paragraph(&b, "held out", s.heldOut())
	}
	s.previews(&b)
	if len(s.Contributors) > 1 && s.Contributors[0].Share > 0 {
		paragraph(&b, "shares", s.shares())
	}
	if s.Missing == 0 || s.InView() > 0 { // sharded steps get their first view when all peers are there
		paragraph(&b, "view", s.mesh())
		paragraph(&b, "survives", s.Survival())
	}
	if text := s.Data(); text != "" && s.InView() > 1 {
		paragraph(&b, "data", text)
	}
	if s.Stuck != "" {
		paragraph(&b, "stuck", s.Stuck)
	}
	if s.Stalled != "" {
		paragraph(&b, "slow", s.Stalled)
	}
	label := "paths"
	for _, text := range s.paths() {
		paragraph(&b, label, text)
		label = ""
	}
	if text := s.carries(); text != "" {
		paragraph(&b, "carries", text)
	}
	if s.Missing > 0 {
		paragraph(&b, "now", fmt.Sprintf("waiting for %d more peer%s to join; `shoal invite` shows the links",
			s.Missing, plural(s.Missing)))
	} else if text := s.waitsFor(); text != "" && !s.copied() {
		paragraph(&b, "now", text)
	}
	b.WriteString("\n")
	if s.Islands == nil {
		s.table(&b)
	} else {
		s.devices(&b)
		if text := s.disputes(); text != "" {
			b.WriteString("\n")
			paragraph(&b, "disputes", text)
		}
	}
	s.removals(&b)
	_, err := w.Write(b.Bytes())
	return err
}

// removals writes the bans and then the other faults, newest first.
func (s *Status) removals(b *bytes.Buffer) {
	if len(s.Faults)+len(s.Banned) > 0 {
		b.WriteString("\n")
	}
	label, lift := "banned", "to lift the ban"
	if s.Islands != nil {
		label, lift = "put out", "to let it back in"
	}
	for _, ban := range slices.Backward(s.Banned) {
		paragraph(b, label, ban.Reason)
		paragraph(b, "", lift+": shoal readmit "+strings.TrimPrefix(short(ban.Peer), "…"))
		label = ""
	}
	label = "faults"
	for _, f := range slices.Backward(s.Faults) {
		if slices.Contains(s.Banned, Ban{f.Peer, f.Reason}) {
			continue
		}
		text := f.Reason
		if !strings.Contains(text, short(f.Peer)) {
			text = short(f.Peer) + ", " + text
		}
		paragraph(b, label, fmt.Sprintf("%s ago: %s", ago(f.Seconds), text))
		label = ""
	}
}

func (s *Status) progress() string {
	if s.Step == 0 {
		return fmt.Sprintf("0 of %d", s.Steps)
	}
	text := fmt.Sprintf("%d of %d, loss %s", s.Step, s.Steps, lossText(s.Loss))
	if s.SamplesPerSecond > 0 {
		text += fmt.Sprintf(", %s samples/s", plain.Rate(s.SamplesPerSecond))
	}
	if s.Retries > 0 {
		text += fmt.Sprintf(", %d retr%s", s.Retries, map[bool]string{true: "y", false: "ies"}[s.Retries == 1])
	}
	return text
}

func (s *Status) heldOut() string {
	text := fmt.Sprintf("loss %s at step %d", lossText(s.Eval.Loss), s.Eval.Step)
	if best := s.BestEval; best != nil && best.Step != s.Eval.Step {
		text += fmt.Sprintf(", lowest %s at step %d", lossText(best.Loss), best.Step)
	}
	return text
}

func lossText(loss report.Number) string {
	if v := float64(loss); math.IsNaN(v) || math.IsInf(v, 0) {
		return "not finite"
	}
	return fmt.Sprintf("%.4f", float64(loss))
}

func (s *Status) mesh() string {
	n := s.InView()
	text := fmt.Sprintf("%d, with %d peer%s, attempt %d", s.View, n, plural(n), s.Fence)
	if s.Islands != nil {
		text = fmt.Sprintf("%d, with %d site%s", s.View, n, plural(n))
	}
	if s.Leader == "" {
		text += ", no leader"
	}
	if s.Generation > 0 {
		text += fmt.Sprintf(", generation %d of the log", s.Generation)
	}
	return text
}

// paths returns a sentence for each peer that carries connections of this one.
func (s *Status) paths() (list []string) {
	carried := map[string][]string{}
	for _, m := range s.Members {
		if m.Carrier != "" {
			carried[m.Carrier] = append(carried[m.Carrier], short(m.Peer))
		}
	}
	for _, by := range slices.Sorted(maps.Keys(carried)) {
		who := short(by)
		if !slices.ContainsFunc(s.Members, func(m Member) bool { return m.Peer == by }) {
			who = "the relay " + who
		}
		list = append(list, "carried by "+who+": "+strings.Join(carried[by], ", "))
	}
	return list
}

// carries describes what this peer passes on for others. It returns "" if there is nothing at the moment.
func (s *Status) carries() string {
	r := s.Relaying
	if r.Circuits == 0 {
		return ""
	}
	text := fmt.Sprintf("%d connection%s between other peers, %s so far", r.Circuits, plural(r.Circuits),
		report.Bytes(r.Bytes))
	if r.Full {
		text += "; that is at least as much as its own traffic, so this peer's line limits the run"
	}
	return text
}

// waitsFor describes what this peer is doing and which peers it is waiting for.
func (s *Status) waitsFor() string {
	text := plain.Line(s.Phase)
	if text != "" && s.Unit >= 0 {
		text += fmt.Sprintf(" of unit %d", s.Unit)
	}
	if len(s.Waiting) == 0 {
		return text
	}
	var names []string
	for _, id := range s.Waiting {
		names = append(names, s.named(id))
	}
	if text != "" {
		text += ", "
	}
	return text + "waiting for " + strings.Join(names, ", ")
}

// table writes one row per member.
func (s *Status) table(b *bytes.Buffer) {
	var owned, backed int64
	for _, m := range s.Members {
		owned += m.Owned
		backed += m.BackedUp
	}
	var rows bytes.Buffer
	w := tabwriter.NewWriter(&rows, 0, 0, gap, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "rank\tpeer\trole\towns\t\tbacks up\t\tto fill\tmicrobatch\t")
	for _, m := range s.Members {
		who := label(m.Name, m.Peer, 10)
		if m.Standby {
			fmt.Fprintf(w, "%s\t%s\t%s\tstanding by\t\t\t\t\t%s\t\n", rank(m.Rank), who, s.role(m), speed(m.Micros))
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t\n", rank(m.Rank), who, s.role(m),
			report.Bytes(m.Owned), share(m.Owned, owned), report.Bytes(m.BackedUp), share(m.BackedUp, backed),
			none(m.ToFill), speed(m.Micros))
	}
	w.Flush()
	for line := range strings.Lines(rows.String()) {
		b.WriteString(line[gap:]) // tabwriter pads the first column too
	}
	for _, m := range s.Members {
		if m.Legs != "" {
			fmt.Fprintln(b, cut(fmt.Sprintf("rank %d computes: %s", m.Rank, m.Legs), width))
		}
	}
}

func rank(r int) string {
	if r < 0 {
		return "-"
	}
	return fmt.Sprint(r)
}

func (s *Status) role(m Member) string {
	switch {
	case m.Peer == s.Leader && m.Voter:
		return "leader"
	case m.Voter:
		return "voter"
	case m.Kind == "browser":
		return "browser"
	}
	return "learner"
}

// share formats part as a percentage of all.
func share(part, all int64) string {
	if all <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100*float64(part)/float64(all))
}

func none(n int) string {
	if n == 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

// speed formats the time per microbatch.
func speed(micros int64) string {
	switch {
	case micros < 0:
		return "no work"
	case micros == 0:
		return "-"
	case micros < 1_000_000:
		return fmt.Sprintf("%.3g ms", float64(micros)/1000)
	}
	return fmt.Sprintf("%.1f s", float64(micros)/1e6)
}

// ago formats a duration in a suitable unit.
func ago(seconds float64) string {
	switch {
	case seconds < 120:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 2*3600:
		return fmt.Sprintf("%.0f min", seconds/60)
	case seconds < 48*3600:
		return fmt.Sprintf("%.0f h", seconds/3600)
	}
	return fmt.Sprintf("%.0f days", seconds/86400)
}

// short returns the end of a peer id, because all Ed25519 ids start the same way.
func short(id string) string {
	id = plain.Line(id)
	if n := utf8.RuneCountInString(id); n > 8 {
		return "…" + string([]rune(id)[n-8:])
	}
	return id
}

func cut(text string, most int) string { return plain.Cut(plain.Line(text), most) }

// paragraph writes a label followed by wrapped text.
func paragraph(b *bytes.Buffer, label, text string) {
	line := fmt.Sprintf("%-*s", margin, label)
	used := 0 // words on this line
	for _, word := range strings.Fields(plain.Line(text)) {
		word = cut(word, width-margin)
		if used > 0 && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			b.WriteString(line + "\n")
			line, used = strings.Repeat(" ", margin), 0
		}
		if used > 0 {
			line += " "
		}
		line += word
		used++
	}
	b.WriteString(line + "\n")
}
