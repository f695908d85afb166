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
	if s.opened != nil && s.opened.Card > 0 { // its buffers would make the GPU look too small
		s.opened.Device.Close()
	}
	d, err := s.cfg.Hardware().Open(s.deviceConfig())
	if err != nil {
		return err
	}
	s.opened.Close()
	s.opened, s.device, d.OnFull = d, d.Device, s.say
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
	if s.opened == nil || !s.opened.Suits(s.deviceConfig()) {
		if err := s.openDevice(); err != nil {
			return err
		}
	}
	if s.opened.Choice != "" {
		s.say(s.opened.Choice)
	}
	return nil
}

// deviceConfig returns what the run requires of this peer's device.
func (s *session) deviceConfig() device.Config {
	switch {
	case s.task == nil:
		return device.Config{}
	case !s.cfg.Joins():
		return s.task.DeviceConfig(s.cfg.Peers)
	case cmp.Or(s.cfg.Device, device.Auto) != device.Auto: // refused only if no number of peers would do
		return s.task.DeviceConfig(member.MaxMembers)
	}
	// Only a cluster tells how many others there are. If there are few, the run may need this peer's main memory.
	return s.task.DeviceConfig(max(2, s.cfg.Peers))
}

// mostMemory returns what this peer can hold, even if it has to leave its GPU for that.
func (s *session) mostMemory() int64 { return max(s.memory, s.opened.Memory) }

// checkMemory returns an error if this peer's part of the model doesn't fit in the memory that it offers.
func (s *session) checkMemory(cfg *fsdp.Config) error {
	if _, need := fsdp.Need(cfg); need > s.mostMemory() {
		return fmt.Errorf("memory: this peer's part of the model needs about %s plus activations, but it offers %s: "+
			"offer more memory, or start the run with more peers", report.Bytes(need), report.Bytes(s.mostMemory()))
	}
	need, card := task.GPUBytes(cfg, s.opened.Offload), s.opened.Card
	if card > 0 && need > card && s.opened.Memory == 0 {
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
