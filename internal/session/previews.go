//go:build !js

package session

import (
	"shoal/internal/preview"
	"shoal/internal/task"
)

// openPreviews gives the peer that has started the run its previewer, if it wants one.
func (s *session) openPreviews() error {
	if !s.cfg.Previews || s.cfg.Joins() && !s.started {
		return nil
	}
	t := s.task
	spare := s.memory - s.memory/4 - t.Base.Held() - s.mode.need() // a quarter is for activations
	if s.opened.Card > 0 {
		spare = task.SpareMemory(1) / 4
	}
	if t.Base != nil { // the base has taken all that it could, and the adapters are small
		spare = max(spare, s.memory/16)
	}
	p, err := preview.New(preview.Config{Task: t, Prompts: s.cfg.Prompts, Kernel: s.cfg.Kernel, Cores: s.cores(),
		Log: s.cfg.Log, Memory: spare, Always: s.cfg.Hooks.EveryPreview, Alive: func() { s.node.Untimed() }})
	if err != nil {
		return err
	}
	if note := p.Current().Note; note != "" && (t.Eval != nil || len(s.cfg.Prompts) > 0) {
		s.notice("no previews: %s", note)
	}
	s.previewer = p
	return nil
}
