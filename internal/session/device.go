package session

import (
	"cmp"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/kernel/slow"
	"shoal/report"
	"shoal/swarm/member"
)

// openDevice opens this peer's device, in place of the one before. Every membership needs a new one, because a
// cancelled device can't be reused.
func (s *session) openDevice() error {
	var use device.Config
	if s.task != nil {
		peers := s.cfg.Peers
		if s.cfg.Joins() { // the number of peers isn't known yet
			peers = member.MaxMembers
		}
		use = s.task.DeviceConfig(peers)
	}
	d, err := s.cfg.Hardware().Open(use)
	if err != nil {
		return err
	}
	s.opened.Close()
	s.opened, s.device = d, d.Device
	if s.cfg.Slow > 1 {
		s.device = slow.Device(d.Device, s.cfg.Slow)
	}
	s.memory = cmp.Or(s.cfg.Memory, task.SpareMemory(1))
	if d.Card > 0 && !d.Offload {
		// Offer no more than the GPU has, or this peer would be given shards that don't fit.
		s.memory = min(cmp.Or(s.cfg.Memory, d.Card), d.Card)
	}
	return nil
}

// fitDevice gives this peer a device for its task. One that was opened before the task was known stays, unless the run
// needs other settings or more GPU memory.
func (s *session) fitDevice() error {
	if s.opened == nil || !suits(s.opened, s.task.DeviceConfig(member.MaxMembers)) {
		if err := s.openDevice(); err != nil {
			return err
		}
	}
	if s.opened.Choice != "" {
		s.say(s.opened.Choice)
	}
	return nil
}

// suits reports whether a device that was opened with the default settings will do for use.
func suits(d *device.Device, use device.Config) bool {
	return use == device.Config{Need: use.Need} && (d.Card == 0 || d.Card >= use.Need)
}

// checkMemory returns an error if this peer's part of the model doesn't fit in the memory that it offers.
func (s *session) checkMemory(cfg *fsdp.Config) error {
	if _, need := fsdp.Need(cfg); need > s.memory {
		return fmt.Errorf("memory: this peer's part of the model needs about %s plus activations, but it offers %s: "+
			"offer more memory, or start the run with more peers", report.Bytes(need), report.Bytes(s.memory))
	}
	if need, card := task.GPUBytes(cfg, s.opened.Offload), s.opened.Card; card > 0 && need > card {
		return fmt.Errorf("memory: this peer's part of the model needs about %s plus activations on the GPU, "+
			"which has %s free: %s, or set mesh.offload: cpu in the run file",
			report.Bytes(need), report.Bytes(card), setting.UseCPU)
	}
	return nil
}

// cores returns the number of cores that this peer computes with.
func (s *session) cores() int {
	if d, ok := s.device.(interface{ Workers() int }); ok { // a browser may start fewer than requested
		return d.Workers()
	}
	if s.cfg.Cores > 0 {
		return s.cfg.Cores
	}
	return task.AllCores()
}
