package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"shoal/internal/wirebench"
)

func TestWireTable(t *testing.T) {
	r := &wirebench.Result{
		Connection: "webtransport, QUIC", RoundTrip: wirebench.RoundTrip{Idle: 41.4, Behind: 123_456},
		Put: wirebench.Rate{MBS: 1234.56, CPUPerGB: 0.9}, Get: wirebench.Rate{MBS: 0.04}, Both: wirebench.Rate{MBS: 100},
		Packing: []wirebench.Class{{Name: "parameters, float32", Width: 4, Packed: 3.37, Pack: 1200, Unpack: 1700.4,
			Pays: true}},
	}
	const want = `webtransport, QUIC: round trip 41 us, behind a bulk transfer 123 ms

                             MB/s   CPU s per GB
there                      1234.6           0.90
back                          0.0           0.00
both ways at once           100.0           0.00

packing                     bytes   packed bytes  pack MB/s  unpack MB/s   pays
parameters, float32             4           3.37       1200         1700    yes
`
	var b strings.Builder
	if err := printWire(&b, r); err != nil {
		t.Fatal(err)
	}
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
	for line := range strings.Lines(b.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
			t.Errorf("a line of %d columns: %q", n, line)
		}
	}
}
