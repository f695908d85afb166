package shoal

import (
	"cmp"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/kernel/slow"
	"shoal/report"
)

// openDevice opens this peer's device. Every membership needs a new one, because a cancelled device can't be reused.
func (m *member) openDevice() error {
	var use device.Config
	if m.task != nil {
		peers := m.cfg.Peers
		if m.cfg.joins() { // the number of peers isn't known yet
			peers = MaxPeers
		}
		use = m.task.computes(peers)
	}
	d, err := openDevice(&m.cfg, use)
	if err != nil {
		return err
	}
	m.opened, m.device = d, d.Device
	if m.cfg.Slow > 1 {
		m.device = slow.Device(d.Device, m.cfg.Slow)
	}
	m.memory = cmp.Or(m.cfg.Memory, spareMemory(1))
	if d.Card > 0 && !d.Offload {
		// Offer no more than the GPU has, or this peer would be given shards that don't fit.
		m.memory = min(cmp.Or(m.cfg.Memory, d.Card), d.Card)
	}
	return nil
}

// suitDevice reopens a joining peer's device if the run needs other settings or more GPU memory.
func (m *member) suitDevice() error {
	use := m.task.computes(MaxPeers)
	fits := m.opened.Card == 0 || m.opened.Card >= use.Need
	if use.Need = 0; use != (device.Config{}) || !fits {
		used := m.opened
		if err := m.openDevice(); err != nil {
			return err
		}
		used.Close()
	}
	m.tellDevice()
	return nil
}

// tellDevice tells the user which device was chosen, if there was a choice.
func (m *member) tellDevice() {
	if m.opened.Choice != "" {
		m.notice("%s", m.opened.Choice)
	}
}

// activations returns how many bytes of activations may be kept for the backward pass.
func (m *member) activations(cfg *fsdp.Config) int64 {
	most, need := m.memory, onCard(cfg, m.opened.Offload)
	if m.opened.Card > 0 {
		most = min(most, m.opened.Card)
	}
	return activationBudget(most, need)
}

// enough returns an error if this peer's part of the model doesn't fit in the memory that it offers.
func (m *member) enough(cfg *fsdp.Config) error {
	if _, need := fsdp.Need(cfg); need > m.memory {
		return fmt.Errorf("memory: this peer's part of the model needs about %s plus activations, but it offers %s: "+
			"offer more memory, or start the run with more peers", report.Bytes(need), report.Bytes(m.memory))
	}
	if need, card := onCard(cfg, m.opened.Offload), m.opened.Card; card > 0 && need > card {
		return fmt.Errorf("memory: this peer's part of the model needs about %s plus activations on the GPU, "+
			"which has %s free: compute with --device cpu, or set mesh.offload: cpu in the run file",
			report.Bytes(need), report.Bytes(card))
	}
	return nil
}

// cores returns the number of cores that this peer computes with.
func (m *member) cores() int {
	if d, ok := m.device.(interface{ Workers() int }); ok { // a browser may start fewer than requested
		return d.Workers()
	}
	if m.cfg.Cores > 0 {
		return m.cfg.Cores
	}
	return allCores()
}
