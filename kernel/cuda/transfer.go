//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	"slices"

	"shoal/kernel"
)

// Upload implements kernel.Device. It returns when all of src is in pinned memory or on the GPU.
func (g *card) Upload(dst kernel.Buffer, src []byte) {
	if kernel.CheckTransfer(g, "Upload", dst, len(src)) && len(src) > 0 {
		g.do(func() error { return g.upload(dst, src) })
	}
}

func (g *card) upload(dst kernel.Buffer, src []byte) error {
	m := dst.Mem.(*memory)
	if err := g.followOps(m); err != nil {
		return err
	}
	to := m.element(dst.Off)
	for part := range slices.Chunk(src, slotBytes) {
		s, err := g.nextSlot()
		if err != nil {
			return err
		}
		n := copy(s.host, part)
		if err := cmp.Or(g.driver.Upload(to, s.host[:n], g.copies), g.endCopy(s)); err != nil {
			return err
		}
		to += uint64(n)
	}
	m.copied = g.copied
	return nil
}

// Download implements kernel.Device. It waits only for earlier ops that use src.
func (g *card) Download(dst []byte, src kernel.Buffer) error {
	if kernel.CheckTransfer(g, "Download", src, len(dst)) && len(dst) > 0 {
		g.do(func() error { return g.download(dst, src) })
	}
	return g.fault()
}

// download copies each part out of pinned memory while the GPU copies the next one there.
func (g *card) download(dst []byte, src kernel.Buffer) error {
	g.waits++
	m := src.Mem.(*memory)
	if err := g.followOps(m); err != nil {
		return err
	}
	from := m.element(src.Off)
	var last *slot
	var lastPart []byte
	for part := range slices.Chunk(dst, slotBytes) {
		s, err := g.nextSlot()
		if err != nil {
			return err
		}
		if err := cmp.Or(g.driver.Download(s.host[:len(part)], from, g.copies), g.endCopy(s)); err != nil {
			return err
		}
		from += uint64(len(part))
		if last != nil {
			if err := g.receive(lastPart, last); err != nil {
				return err
			}
		}
		last, lastPart = s, part
	}
	return g.receive(lastPart, last)
}

// receive copies what has arrived in a slot.
func (g *card) receive(dst []byte, s *slot) error {
	if err := g.driver.Wait(s.done); err != nil {
		return err
	}
	copy(dst, s.host)
	return nil
}
