package report

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"shoal/internal/text"
)

// Bytes formats a byte count with three significant digits and a binary unit, as in "2.60 MiB".
func Bytes(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v := float64(n)
	for _, unit := range []string{"KiB", "MiB", "GiB", "TiB", "PiB"} {
		if v /= 1024; v < 999.5 || unit == "PiB" {
			return significant(v) + " " + unit
		}
	}
	return ""
}

// Count formats n exactly if it is below 10000, and otherwise with three significant digits, as in "606k".
func Count(n int64) string {
	if n < 10_000 {
		return strconv.FormatInt(n, 10)
	}
	v := float64(n)
	for _, unit := range []string{"k", "M", "G", "T"} {
		if v /= 1000; v < 999.5 || unit == "T" {
			return significant(v) + unit
		}
	}
	return ""
}

// significant formats a non-negative v with three significant digits, or more if its integer part is longer.
func significant(v float64) string {
	switch {
	case v < 9.995:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case v < 99.95:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 0, 64)
}

// Grouped formats n with the given thousands separator.
func Grouped(n int64, between string) string {
	s := strconv.FormatInt(n, 10)
	sign := ""
	if strings.HasPrefix(s, "-") {
		sign, s = "-", s[1:]
	}
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + between + s[i:]
	}
	return sign + s
}

// grouped formats n with thin spaces as thousands separators.
func grouped(n int64) string { return Grouped(n, "\u2009") }

// percent formats a fraction as a percentage.
func percent(share float64) string {
	if math.IsNaN(share) || math.IsInf(share, 0) {
		return "-"
	}
	return strconv.FormatFloat(100*share, 'f', 1, 64) + "%"
}

// signed formats a fraction as a percentage with a sign.
func signed(share float64) string {
	if math.IsNaN(share) || math.IsInf(share, 0) {
		return "-"
	}
	return fmt.Sprintf("%+.1f%%", 100*share)
}

// lossText formats a loss, which need not be finite.
func lossText(v float64) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "not finite"
	}
	if v != 0 && (math.Abs(v) < 1e-3 || math.Abs(v) >= 1e6) {
		return strconv.FormatFloat(v, 'e', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 4, 64)
}

// seconds formats a duration given in seconds.
func seconds(s float64) string {
	switch {
	case math.IsNaN(s) || s < 0 || s > 1e9:
		return "-"
	case s < 99.95:
		return strconv.FormatFloat(s, 'f', 1, 64) + " s"
	case s < 3600:
		return fmt.Sprintf("%dm %02ds", int(s)/60, int(s)%60)
	}
	return fmt.Sprintf("%dh %02dm", int(s)/3600, int(s)/60%60)
}

// millis formats a duration given in milliseconds.
func millis(ms Number) string {
	switch v := float64(ms); {
	case math.IsNaN(v) || v < 0:
		return "-"
	case v < 10:
		return strconv.FormatFloat(v, 'f', 1, 64) + " ms"
	case v < 1000:
		return strconv.FormatFloat(v, 'f', 0, 64) + " ms"
	default:
		return strconv.FormatFloat(v/1000, 'f', 2, 64) + " s"
	}
}

// label returns what a table calls a device: its name, cut to n characters, or else the end of its id.
func label(name, id string, n int) string {
	return cmp.Or(text.Cut(text.Line(name), n), shortID(text.Line(id)))
}

// shortID returns the end of a peer id, because all ids begin alike.
func shortID(id string) string {
	const tail = 8
	if r := []rune(id); len(r) > tail {
		return "…" + string(r[len(r)-tail:])
	}
	return id
}

// share returns part/whole, or 0 if whole is 0.
func share(part, whole int64) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}

// rate formats samples per second.
func rate(v float64) string {
	if v < 10 {
		return text.Rate(v)
	}
	return Count(int64(v + 0.5))
}
