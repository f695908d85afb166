package fsdp

import (
	"errors"
	"fmt"
	"testing"

	"shoal/kernel"
)

var errVanished = errors.New("the GPU is gone")

// vanishing is a device that can fail permanently. After that, downloads return garbage and ops do nothing.
type vanishing struct {
	kernel.Device
	gone bool
}

func (v *vanishing) vanish() {
	v.gone = true
	v.Cancel(errVanished)
}

func (v *vanishing) Download(dst []byte, src kernel.Buffer) error {
	if v.gone {
		for i := range dst {
			dst[i] = 0x3f
		}
	}
	return v.Device.Download(dst, src)
}

// A member whose device fails stops, and none of its garbage gets into the run. This holds in every phase, whether the
// member computes or only serves its shards.
func TestDeviceFails(t *testing.T) {
	skipIfShort(t)
	want := base(t).mustRun(t)[0]
	for _, phase := range phases {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, idle %v", phase, idle), func(t *testing.T) {
				t.Parallel()
				d := &scenario{setup: withBackups(t)}
				if idle {
					d.work = []int64{5, NoWork, 9}
				}
				var dev *vanishing
				change := d.change
				d.change = func(member int, c *Config) {
					change(member, c)
					if member == 1 {
						dev = &vanishing{Device: c.Device}
						c.Device = dev
					}
				}
				d.at = func(_ *scenario, member int, p Point) {
					if member == 1 && p.Step >= 2 && p.Phase == phase {
						dev.vanish()
					}
				}
				d.play(t)
				d.ends(want, 0, 2)
			})
		}
	}
}
