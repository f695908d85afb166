package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"shoal/fsdp"
)

func TestStepBar(t *testing.T) {
	const first, wait = "computing step 5 ", "finishing step 5 with the other peers "
	step := []string{first + "0/6", first + "1/6", first + "2/6", first + "4/6", first + "6/6"}
	var again []string
	for _, told := range step {
		again = append(again, strings.Replace(told, first, first+"again ", 1))
	}
	ending := []string{wait + "0/0", wait + "1/1"}
	for phases, want := range map[string][]string{
		"forward forward backward backward ready commit":                            slices.Concat(step, ending),
		"evaluate forward forward forward forward ready":                            nil,
		"evaluate forward ready forward forward backward backward checkpoint":       step,
		"forward forward backward backward forward forward backward backward ready": slices.Concat(step, again, ending[:1]),
	} {
		var got []string
		b := stepBar{stages: 2, tell: func(what string, done, total int64) {
			got = append(got, fmt.Sprintf("%s %d/%d", what, done, total))
		}}
		for phase := range strings.FieldsSeq(phases) {
			b.at(fsdp.Point{Step: 4, Phase: phase})
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: told %q, want %q", phases, got, want)
		}
	}
}

// With lora.layers, the backward pass ends early, and so must the bar.
func TestStepBarWithFrozenStages(t *testing.T) {
	var got []int64
	b := stepBar{stages: 4, frozen: 2, tell: func(_ string, done, total int64) { got = append(got, 100*done/total) }}
	for phase := range strings.FieldsSeq("forward forward forward forward backward backward") {
		b.at(fsdp.Point{Phase: phase})
	}
	if want := []int64{0, 12, 25, 37, 50, 75}; !slices.Equal(got, want) {
		t.Errorf("told %v%%, want %v", got, want)
	}
}

func TestWorkInNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said []string
		s := &session{process: new(process), cfg: Config{OnNotice: func(text string) { said = append(said, text) }}}
		tell := s.onWork()
		for done := range int64(26) {
			tell("fetching", done, 25)
			<-time.After(time.Second)
		}
		if want := []string{"fetching: 40%", "fetching: 80%"}; !slices.Equal(said, want) {
			t.Errorf("said %q, want %q", said, want)
		}
	})
}
