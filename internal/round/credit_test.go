package round

import (
	"fmt"
	"strings"
	"testing"
)

// Each island is one unit of work, which goes to the devices that the run couldn't have done without.
func TestCreditsCountOnlyUsedWork(t *testing.T) {
	for _, c := range []struct {
		claims string // in order; a name in capitals has another result
		pair   bool
		want   string
	}{
		{"v1 s1", true, "v1:0 s1:1"},
		{"s1 w1", false, "s1:1 w1:0"},
		{"v1 v2 v3", true, "v1:0.5 v2:0.5 v3:0"},
		{"v1 v2", false, "v1:1 v2:0"},
		{"V1 v2 v3", true, "v1:0 v2:0.5 v3:0.5"},
	} {
		island := choice{Hash: Hash{1}, Pair: c.pair}
		for _, name := range strings.Fields(c.claims) {
			k := claim{Hash: Hash{1}, By: identity{Peer: strings.ToLower(name)}}
			if k.By.Role = map[byte]Role{'s': AsSite, 'w': AsWorker, 'v': AsVolunteer}[k.By.Peer[0]]; k.By.Peer != name {
				k.Hash = Hash{2}
			}
			island.Claims = append(island.Claims, k)
		}
		var got []string
		for _, d := range creditsFor([]choice{island}) {
			got = append(got, fmt.Sprintf("%s:%v", d.Peer, d.Used))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.claims, got, c.want)
		}
	}
}

func TestIdleDevicesAreBounded(t *testing.T) {
	o := Outcome{Devices: []Device{{Peer: "0", Out: "is wrong"}}}
	for i := range 2 * maxIdle {
		o.noteIdle([]identity{{Peer: "0"}, {Peer: fmt.Sprint(i)}})
	}
	if len(o.Idle) != maxIdle || o.Idle[0].Peer != fmt.Sprint(maxIdle) || len(o.Devices) != 1 {
		t.Errorf("got %d idle devices from %+v on, and %+v", len(o.Idle), o.Idle[0], o.Devices)
	}
}
