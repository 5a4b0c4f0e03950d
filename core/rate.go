package core

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Rate is a number of events per day, so that a rate per second, minute or hour is a whole number.
type Rate int64

// The units of a Rate.
const (
	PerDay    Rate = 1
	PerHour        = 24 * PerDay
	PerMinute      = 60 * PerHour
	PerSecond      = 60 * PerMinute

	// RateUnlimited is larger than any rate that can be configured.
	RateUnlimited Rate = math.MaxInt64
)

var rateUnits = [...]struct {
	suffix string
	unit   Rate
}{{"/s", PerSecond}, {"/m", PerMinute}, {"/h", PerHour}, {"/d", PerDay}}

// parseRate reads a rate such as 10/m. A plain number is a rate per second.
func parseRate(text string) (Rate, bool) {
	unit := PerSecond
	for _, u := range rateUnits {
		if count, found := strings.CutSuffix(text, u.suffix); found {
			text, unit = count, u.unit
			break
		}
	}
	count, err := strconv.ParseInt(text, 10, 32)
	return Rate(count) * unit, err == nil
}

// String uses the shortest unit of time that gives a whole number. A rate per second is a plain
// number, which is all that release 0.2 reads.
func (r Rate) String() string {
	if r == RateUnlimited {
		return wordUnlimited
	}
	i := 0
	for r%rateUnits[i].unit != 0 {
		i++
	}
	text := strconv.FormatInt(int64(r/rateUnits[i].unit), 10)
	return strings.TrimSuffix(text+rateUnits[i].suffix, "/s")
}

// Interval is the time between two events in nanoseconds, rounded up.
func (r Rate) Interval() int64 { return (int64(24*time.Hour)-1)/int64(r) + 1 }
