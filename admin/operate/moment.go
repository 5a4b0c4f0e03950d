package operate

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// The unit of a Unix time is inferred from its number of digits. The accepted years are limited, because a date
// without separators, such as 20270103 or 2027010310, would otherwise be read as a time that is years away from it.
const (
	// UnixSecondsMin is the first Unix time with ten digits, in September 2001.
	UnixSecondsMin = 1_000_000_000
	secondsDigits  = 10
	// unixYearsAhead is more than the longest delay of a message.
	unixYearsAhead = 2
)

// unixTime matches a number, with the fraction that many languages print for seconds.
var unixTime = regexp.MustCompile(`^(\d+)(?:\.(\d+))?$`)

// unixMoment reads the whole part and the fraction of a Unix time, and reports whether it is plausible.
func unixMoment(whole, fraction string, now time.Time) (time.Time, bool) {
	if whole == "0" && fraction == "" {
		return time.UnixMilli(0), true
	}
	if !slices.Contains([]int{10, 13, 16, 19}, len(whole)) {
		return time.Time{}, false
	}
	seconds, _ := strconv.ParseInt(whole[:secondsDigits], 10, 64)
	nanos, _ := strconv.ParseInt((whole[secondsDigits:] + fraction + "000000000")[:9], 10, 64)
	moment := time.Unix(seconds, nanos)
	return moment, seconds >= UnixSecondsMin && moment.Before(now.AddDate(unixYearsAhead, 0, 0))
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
// offset where both are allowed. flag names the argument in errors. A time before 1970 becomes 1970,
// because no message is older.
func ParseMoment(flag, text string, now time.Time) (time.Time, error) {
	moment, err := parseMoment(flag, text, now)
	if err == nil && moment.UnixMilli() < 0 {
		return time.UnixMilli(0), nil
	}
	return moment, err
}

// ParseTimestamp is like ParseMoment, for a time that is stored with a message. It rejects a time before 1970.
func ParseTimestamp(flag, text string, now time.Time) (time.Time, error) {
	moment, err := parseMoment(flag, text, now)
	if err == nil && moment.UnixMilli() < 0 {
		return time.Time{}, Inputf("%s %q: a message's timestamp can't be before 1970", flag, text)
	}
	return moment, err
}

func parseMoment(flag, text string, now time.Time) (time.Time, error) {
	moment := strings.TrimPrefix(text, "@")
	if moment == "now" {
		return now, nil
	}
	if number := unixTime.FindStringSubmatch(moment); number != nil {
		if t, plausible := unixMoment(number[1], number[2], now); plausible {
			return t, nil
		}
		return time.Time{}, Inputf("%s %q: a Unix time must be between September 2001 and two years from now; write a date as 2026-01-31 or 2026-01-31T12:00:00Z",
			flag, text)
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
		if t, err := time.Parse(layout, moment); err == nil {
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
