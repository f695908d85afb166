package round

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var rulesOff = flag.Bool("rules", false, "turn each rule off once, which takes a few minutes")

// An edit turns off a rule of docs/internals/protocol.md. The named test must then fail.
type edit struct {
	rule, test     string
	file, old, new string
}

var edits = []edit{
	{"37 the start has the exponents", "TestDamagedStartIsRefused", "../island/start.go",
		"LittleEndian, at.Exponents)", "LittleEndian, at.Exponents[:0])"},
	{"37 the start is checked before an island", "TestDamagedStartIsRefused", "../island/compute.go",
		"if err := r.checkParams(start); err != nil {", "if err := error(nil); err != nil {"},
	{"37 and after it", "TestSiteWithBadMemoryIsOut", "../island/compute.go",
		"checksum(start.Params) != before", "before == 0"},
	{"38 islands round differently", "TestRoundsArePinned", "../../fsdp/fixed.go", "s.microbatch += f.first", ""},
	{"38 the largest exponent goes on", "TestNextTakesTheExtremes", "../island/join.go",
		"max(at.Exponents[t], e)", "e"},
	{"38 the last round is the mean", "TestRoundsArePinned", "../island/join.go",
		"r.End(start.Position.Step) == r.Hyper.Steps", "false"},
	{"39 an island never ends the run", "TestIslandNeverEndsTheRun", "../../fsdp/decide.go",
		" && d.Hyper.Island == nil", ""},
	{"40 results outlive views", "TestNewcomerHelpsInTheSameRound", "site.go",
		"		s.board.record(o.Devices)", "s.board.record(o.Devices)\nif entry.View != nil { s.round = progress{} }"},
	{"40 and so do computations", "TestNewcomerHelpsInTheSameRound", "compute.go",
		"		return d.m.await(ctx, func() bool {\n			o := d.order()\n",
		"n := 0\nreturn d.m.await(ctx, func() bool {\no := d.order()\n" +
			"if n == 0 { n = o.News.Devices } else if n != o.News.Devices { return true }\n"},
	{"41 done means that somebody has it", "TestDoneOnlyWhileSomebodyHasIt", "board.go",
		`e.settled && e.holder != "" && !b.awaitsThird`, "e.settled && !b.awaitsThird"},
	{"41 a result is kept until the Commit", "TestOneIslandLate", "exchange.go",
		"	return header, pieces, true", "delete(s.round.results, q.Result)\nreturn header, pieces, true"},
	{"42 any site can add", "TestDeathInEachPhase", "exchange.go",
		"if n := len(s.view.Members); Owners", "if n := 3; Owners"},
	{"42 pieces are checked", "TestWrongVolunteer", "../island/result.go",
		"sha256.Sum256(piece) != res.Header.Pieces[i] || ", ""},
	{"43 the next starts are compared", "TestSiteWithBadMemoryIsOut", "judge.go", "if len(agree) > 1 {", "if false {"},
	{"43 a Commit waits for every site", "TestCommitWaitsForEverySite", "judge.go",
		"		if r.Round == nil ||", "if rank > 0 && r.Round == nil { continue }\nif r.Round == nil ||"},
	{"44 a newcomer catches up first", "TestNewcomerCatchesUp", "site.go",
		"o != nil && s.Start().Hash != o.Start", "false"},
	{"44 only the updates travel", "TestWhoComesBackFetchesOnlyTheUpdates", "fetch.go", "case i >= 0:", "case false:"},
	{"45 the log needn't wait for the round", "TestPauseDoesNotWaitForTheRound", "site.go",
		" || s.plan.Call == s.fence", ""},
	{"46 idle sites compute copies", "TestOneIslandLate", "assign.go", "sites < 2 || takes < ends", "len(at) == 0"},
	{"46 a worker that can't help rests", "TestTooSlowWorkerRests", "assign.go",
		"return takes < min(ends, b.horizon())", "return true"},
	{"47 a volunteer can't join the log", "TestVolunteerHasNoOtherRights", "../../swarm/control.go",
		"m.Kind != wire.ControlJoin && ", ""},
	{"48 its islands are checked", "TestWrongVolunteer", "verdict.go", "best.all == 1 && !e.drawn", "best.all == 1"},
	{"48 it can't choose them", "TestVolunteerHasNoOtherRights", "host.go", "(g.Who.trusted() || t == g.given) && ", ""},
	{"48 friends don't hold both copies", "TestFriendsNeverHoldBothCopies", "assign.go",
		"volunteers > 0 &&", "volunteers < 0 &&"},
	{"48 the checker is of another kind", "TestCheckerIsOfAnotherKind", "assign.go",
		"other.Kind != d.Kind &&", "false &&"},
	{"49 one device convicts nobody", "TestVerdicts", "verdict.go",
		"c.Hash != e.hash && len(witnesses) >= 2", "c.Hash != e.hash && len(witnesses) >= 1"},
	{"49 members who differ need a third", "TestMembersDisagree", "verdict.go",
		"e.settled = !tied && (", "e.settled = (tied || "},
	{"49 a third opinion has a deadline", "TestThirdOpinionHasADeadline", "verdict.go",
		"disputePatience*fastest+stallGrace", "fastest+never"},
	{"50 a new identity takes a trial", "TestNewIdentityRepeatsASettledIsland", "verdict.go",
		"&& !b.proven[d.Peer] }", "&& false }"},
	{"51 a slow line is found", "TestSlowLineIsFound", "line.go", "return max(down, up)", "return down"},
	{"51 only if it costs more than it saves", "TestSlowLineIsFound", "line.go", "without-with+with/4+lineMargin", "0"},
	{"51 and not by accident", "TestOneSlowRoundIsForgiven", "board.go", "b.slowRounds >= lineRounds && ", ""},
}

// apply returns the edited file.
func (e edit) apply(t *testing.T) string {
	t.Helper()
	source, err := os.ReadFile(e.file)
	if err != nil || strings.Count(string(source), e.old) != 1 {
		t.Fatalf("%s doesn't have %q exactly once (%v)", e.file, e.old, err)
	}
	return strings.Replace(string(source), e.old, e.new, 1)
}

// The compiler's overlay applies each edit, so the product needs no switches.
func TestEachRuleMatters(t *testing.T) {
	for _, e := range edits {
		t.Run(e.rule, func(t *testing.T) {
			source := e.apply(t)
			if !*rulesOff {
				return
			}
			edited, overlay := filepath.Join(t.TempDir(), "edited.go"), filepath.Join(t.TempDir(), "overlay.json")
			original, _ := filepath.Abs(e.file)
			list, _ := json.Marshal(map[string]any{"Replace": map[string]string{original: edited}})
			for path, text := range map[string][]byte{edited: []byte(source), overlay: list} {
				if err := os.WriteFile(path, text, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			out, _ := exec.Command("go", "test", "-vet=off", "-overlay", overlay, "-failfast", "-run", "^"+e.test+"$",
				".", "../island").CombinedOutput()
			if !strings.Contains(string(out), "--- FAIL: "+e.test) {
				t.Errorf("%s doesn't notice:\n%.2000s", e.test, out)
			}
		})
	}
}
