package operate

import (
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// The unit of a Unix time is inferred from its magnitude. Each unit covers the years 1973 to 5138
// (nanoseconds overflow in 2262), and the ranges don't overlap. Smaller values are milliseconds
// since 1970.
const (
	UnixSecondsMin = 100_000_000
	unixMillisMin  = UnixSecondsMin * 1000
	unixMicrosMin  = unixMillisMin * 1000
	unixNanosMin   = unixMicrosMin * 1000

	secondsDigits = 10 // for present-day times
)

func unixMoment(number int64) time.Time {
	switch {
	case number >= unixNanosMin:
		return time.Unix(0, number)
	case number >= unixMicrosMin:
		return time.UnixMicro(number)
	case number >= UnixSecondsMin && number < unixMillisMin:
		return time.Unix(number, 0)
	}
	return time.UnixMilli(number)
}

var (
	momentLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", time.DateOnly,
		// the zones that strftime, PostgreSQL and Git write
		"2006-01-02T15:04:05Z0700", "2006-01-02T15:04Z0700", "2006-01-02T15:04:05Z07",
		"2006-01-02T15:04:05 Z0700"}
	// with or without a fraction
	zonelessLayouts = []string{"2006-01-02T15:04:05", "2006-01-02T15:04"}
)

// ParseMoment parses a TIME argument. It may start with @, which distinguishes a Unix time from an
// offset where both are allowed. flag names the argument in errors.
func ParseMoment(flag, text string, now time.Time) (time.Time, error) {
	moment := strings.TrimPrefix(text, "@")
	if moment == "now" {
		return now, nil
	}
	if number, err := strconv.ParseInt(moment, 10, 64); err == nil && number >= 0 &&
		moment[0] != '+' {
		return unixMoment(number), nil
	}
	if whole, fraction, is := strings.Cut(moment, "."); is && len(whole) == secondsDigits {
		// Fractional seconds, as many languages print them.
		if d, err := time.ParseDuration("0." + fraction + "s"); err == nil {
			if seconds, err := strconv.ParseInt(whole, 10, 64); err == nil &&
				seconds >= UnixSecondsMin {
				return time.Unix(seconds, int64(d)), nil
			}
		}
	}
	if ago, back := strings.CutPrefix(moment, "-"); back {
		if d, err := core.ParseDuration(ago); err == nil {
			return now.Add(-d), nil
		}
	}
	if len(moment) > len(time.DateOnly) && moment[len(time.DateOnly)] == ' ' {
		// The human-readable form, with a space instead of the T.
		moment = moment[:len(time.DateOnly)] + "T" + moment[len(time.DateOnly)+1:]
	}
	for _, layout := range momentLayouts {
		if t, err := time.Parse(layout, moment); err == nil && t.UnixMilli() < 0 {
			return time.UnixMilli(0), nil // no record is older
		} else if err == nil {
			return t, nil
		}
	}
	for _, layout := range zonelessLayouts {
		if _, err := time.Parse(layout, moment); err == nil {
			return time.Time{}, Inputf("%s %q: the time zone is missing; for UTC, use %sZ", flag,
				text, moment)
		}
	}
	return time.Time{}, Inputf("%s %q: must be an RFC 3339 time (2026-01-31T12:00:00Z), a date (2026-01-31), a relative time (-1h, -30m, -7d) or a Unix time",
		flag, text)
}
