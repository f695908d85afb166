package shoal

import (
	"fmt"

	"shoal/internal/text"
)

// notice sends the user one line of text.
func (m *member) notice(format string, args ...any) {
	if m.cfg.OnNotice != nil {
		m.cfg.OnNotice(text.Line(fmt.Sprintf(format, args...)))
	}
}

// waits reports the number of peers to Config.OnWait until the run starts.
func (m *member) waits(have, want int) {
	if m.cfg.OnWait != nil && m.view.Load() == nil {
		m.cfg.OnWait(have, want)
	}
}

// stuck tells the user why the run is stuck. An empty reason means that it continues.
func (m *member) stuck(reason string) {
	if reason == "" {
		m.notice("the run goes on")
		return
	}
	m.notice("%s", reason)
}

// stalled tells the user what is holding up a run that isn't stuck.
func (m *member) stalled(reason string) {
	if m.pause.Err() == nil { // a pause reports its own progress
		m.notice("%s", reason)
	}
}

func peersInWords(n int) string {
	if n == 1 {
		return "this peer is alone now"
	}
	return fmt.Sprintf("%d peers now", n)
}

// tellData tells the user what was read from local files.
func (m *member) tellData() {
	if m.hasFiles() {
		for _, text := range m.task.wasRead() {
			m.notice("%s", text)
		}
	}
}
