package preview

import (
	"math/rand/v2"
	"strings"
	"testing"

	"shoal/report"
)

// Even noise, which no format can pack, gives a picture within the limit. Small ones keep their pixels.
func TestThumbnailsFit(t *testing.T) {
	for _, c := range []struct {
		side, channels int
		kind           string
	}{{28, 1, "png"}, {32, 3, "png"}, {96, 3, "jpeg"}, {224, 3, "jpeg"}} {
		pixels := make([]byte, c.channels*c.side*c.side)
		rand.NewChaCha8([32]byte{46}).Read(pixels)
		p := &report.Previews{Items: []report.Preview{{Picture: thumbnail(pixels, c.side, c.channels)}}}
		if got := p.Clean().Items[0].Picture; !strings.HasPrefix(got, "data:image/"+c.kind) {
			t.Errorf("%+v: got %.30q of %d bytes", c, got, len(p.Items[0].Picture))
		}
	}
}
