//go:build unix

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/runfile"
)

// choicesOf returns the values that a key of the run file allows, as the code lists them in its comment.
func choicesOf(t *testing.T, run *shoal.RunFile, key string) []string {
	m := regexp.MustCompile(`(?m)^  ` + key + `: .*\((\w+(?:, \w+)+)\)$`).FindSubmatch(runfile.Marshal(*run))
	if m == nil {
		t.Fatalf("the run file lists no values for %s", key)
	}
	return strings.Split(string(m[1]), ", ")
}

// takers returns the commands below parent whose help says that they take a model, an adapter or a checkpoint.
func takers(t *testing.T, parent ...string) (list []string) {
	takes := regexp.MustCompile(`(?m)^  shoal .*\b(MODEL|ADAPTER|DIR)\b|^ +--(from|adapter|parent|checkpoint) `)
	help := shoalOut(t, append(parent, "--help")...)
	if len(parent) > 0 && !strings.Contains(help, " COMMAND\n") {
		if takes.MatchString(help) {
			return []string{strings.Join(parent, " ")}
		}
		return nil
	}
	for line := range strings.Lines(shoalOut(t, slices.Concat([]string{"__complete"}, parent, []string{""})...)) {
		if name, _, ok := strings.Cut(line, "\t"); ok && name != "help" {
			list = append(list, takers(t, append(slices.Clip(parent), name)...)...)
		}
	}
	return list
}

// Whichever way two peers share the work, and whatever they tune, every command takes the result. A new strategy or
// base is covered unasked, and a new command fails this test until it is used below.
func TestEveryResultWithEveryCommand(t *testing.T) {
	sample, commands := adapterRun(t, downloaded(t, "llama"), "fp32", 2), takers(t)
	if !slices.Contains(commands, "checkpoint export") || !slices.Contains(commands, "plan") {
		t.Fatalf("the help was misread: it gives %q", commands)
	}
	sample.Model.Context, sample.Checkpoint.Every, sample.Mesh.Standby = 64, 2, "never"
	sample.Train.Microbatch = 1
	for _, way := range append(choicesOf(t, sample, "strategy"), "islands") {
		for _, base := range append(choicesOf(t, sample, "base"), "full") {
			t.Run(way+"/"+base, func(t *testing.T) {
				t.Parallel()
				run := *sample
				if run.LoRA.Base = base; base == "full" {
					run.LoRA = runfile.LoRA{}
				}
				if way == "islands" {
					run.SetIslands(2)
					run.Train.Inner = 2
				} else {
					run.Mesh.Strategy = way
				}
				r := &result{t: t, laptop: newLaptop(t), run: &run, unused: slices.Clone(commands)}
				r.train()
				r.use()
				r.goOn()
				if len(r.unused) > 0 {
					t.Errorf("no result is given to %q", r.unused)
				}
			})
		}
	}
}

// A result is a laptop on which a run has left the folders "model" and "kept".
type result struct {
	laptop
	t      *testing.T
	run    *shoal.RunFile
	report shoal.Report
	unused []string // commands
}

// start starts a command line, in which DATA and BASE stand for the run's.
func (r *result) start(line string) *program {
	r.unused = slices.DeleteFunc(r.unused, func(command string) bool { return strings.HasPrefix(line, command+" ") })
	args := strings.Fields(strings.ReplaceAll(line, "LOCAL", "--listen=127.0.0.1:0 --page=none --cores=1"))
	for i := range args {
		args[i] = cmp.Or(map[string]string{"DATA": r.run.Data.Path, "BASE": r.run.Model.From}[args[i]], args[i])
	}
	cmd := exec.Command(self(r.t), args...)
	cmd.Env = append(os.Environ(), hurry+"=1")
	cmd.Stdin = strings.NewReader("1\n")
	return r.begin(r.t, cmd)
}

// prints runs a command line, which must succeed and print want.
func (r *result) prints(line, want string) string {
	r.t.Helper()
	p := r.start(line)
	code, out := p.end(r.t, patient), strings.Join(p.said(), "\n")
	if code != exitOK || !strings.Contains(out, want) {
		r.t.Errorf("%s: exit code %d, want %q in:\n%s\n%s", line, code, want, out, p.stderr)
	}
	return out
}

func (r *result) train() {
	saveAs(r.t, r.dir, "run.yaml", string(runfile.Marshal(*r.run)))
	out := r.prints("testnet --run run.yaml --peers 2 --out model --checkpoint kept --json", "")
	if err := json.Unmarshal([]byte(out), &r.report); err != nil || r.report.Eval == nil {
		r.t.Fatalf("no evaluation in the report: %v", err)
	}
}

func (r *result) use() {
	loss := fmt.Sprintf("loss %.4f", r.report.Eval.Loss)
	r.prints("checkpoint list kept", "kept/step-000000002")
	r.prints("checkpoint verify kept/step-000000002", "step 2")
	r.prints("check kept --data DATA --parent BASE", "exactly steps 1 to 2")
	r.prints("checkpoint export kept --out exported", "exported")
	r.prints("eval exported --data DATA", loss)
	r.prints("eval model --data DATA", loss)
	r.prints("sample model --prompt Ahoy --tokens 3", "Ahoy")
	r.prints("tokens model", "[52]")
	r.prints("export model --gguf", "model-gguf")
	const chat = " --prompt hi --tokens 3 --temperature 0"
	answer := r.prints("chat model"+chat, "")
	if !r.run.LoRA.On() {
		r.start("merge model --out merged").refused(r.t, "adapter")
		return
	}
	r.prints("merge model --out merged", "merged")
	r.prints("chat merged"+chat, answer)
	r.prints("eval merged --data DATA", loss[:len(loss)-3])
}

// goOn resumes the run, and starts others from its result.
func (r *result) goOn() {
	r.prints("up run.yaml --checkpoint kept --resume --out none LOCAL", r.report.StateHash)
	r.prints("show DATA --from model", "Ahoy there.")
	saveAs(r.t, r.dir, "next.yaml", r.prints("init --from model --data DATA --steps 1", "steps: 1"))
	r.prints("plan next.yaml --peers 1", "step")
	r.prints("train DATA --from model --steps 1 --json LOCAL", "state_hash")
	up := r.start("up next.yaml --peers 2 LOCAL")
	join := r.start("join " + up.line(r.t, "shoal:") + " --from model LOCAL")
	hash := strings.Fields(up.line(r.t, "state hash"))[2]
	ends(r.t, hash, join)
	saveAs(r.t, r.dir, "token", "a secret of some length")
	job := "run next.yaml --token-file token --peers 1 --rank 0 --at 127.0.0.1:" + sparePort(r.t) + " --from "
	if !r.run.LoRA.On() {
		r.prints(job+"kept", hash)
		return
	}
	r.start(job+"kept").refused(r.t, "export it, and start from the exported folder")
	r.prints(job+"exported", hash)
}
