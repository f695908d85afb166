package team

import (
	"fmt"
	"strings"
	"time"
)

// Hours is a part of every day, in local time, and the value of a flag. It may include midnight. The zero value is the
// whole day.
type Hours struct{ from, to int } // minutes after midnight

// Set parses "22-7" or "8:30-17:15".
func (h *Hours) Set(text string) error {
	first, second, _ := strings.Cut(text, "-")
	from, ok := minuteOf(first)
	to, okToo := minuteOf(second)
	if !ok || !okToo || from == to {
		return fmt.Errorf("%.40q is not allowed here, use two different times of day, as in 22-7 or 8:30-17", text)
	}
	const day = 24 * 60
	*h = Hours{from % day, to % day}
	return nil
}

func minuteOf(clock string) (int, bool) {
	if !strings.Contains(clock, ":") {
		clock += ":00"
	}
	if clock == "24:00" {
		return 24 * 60, true
	}
	t, err := time.Parse("15:04", clock)
	return 60*t.Hour() + t.Minute(), err == nil
}

func clock(minute int) string { return fmt.Sprintf("%d:%02d", minute/60, minute%60) }

func (h *Hours) String() string {
	if h.from == h.to {
		return ""
	}
	return clock(h.from) + "-" + clock(h.to)
}

// Type names the flag's value in the help.
func (h *Hours) Type() string { return "hours" }

func (h Hours) include(t time.Time) bool {
	now := 60*t.Hour() + t.Minute()
	if h.from < h.to {
		return h.from <= now && now < h.to
	}
	return now >= h.from || now < h.to
}
