// Package cron computes when a cron expression is due in a time zone.
//
// Across a daylight saving change, an expression that matches every hour follows real time. An
// expression with specific hours runs once for each time it names. A repeated time runs at its
// first occurrence, and a skipped time runs when the gap ends.
package cron

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for machines and images without a database of zones

	robfig "github.com/robfig/cron/v3"

	"github.com/pulsemq/pulsemq/core"
)

// Never is the next due time of an expression that will never run again.
const Never = math.MaxInt64

const (
	expressionBytesMax = 512
	everyHour          = 1<<24 - 1
	allowed            = "use five fields (minute hour day month weekday), six fields with seconds first, @every with an interval such as 90m, or @hourly, @daily, @weekly, @monthly or @yearly"
)

var parser = robfig.NewParser(robfig.SecondOptional | robfig.Minute | robfig.Hour | robfig.Dom |
	robfig.Month | robfig.Dow | robfig.Descriptor)

// notANumber finds the offending value in the library's error, which is written for Go programmers.
var notANumber = regexp.MustCompile(`^failed to parse int from (\S*): `)

// Expression is a cron expression in its time zone. Times are Unix milliseconds.
type Expression struct {
	fields *robfig.SpecSchedule // evaluated only in UTC, as a calendar without clock changes
	days   *monthDays           // nil without L and #
	zone   *time.Location
	every  int64 // the interval of @every, which has no fields; otherwise 0
}

// Parse parses an expression and an IANA time zone name, where "" means UTC. It may read a file.
// Use ParseNew for an expression that is not stored yet.
func Parse(text, zone string) (*Expression, error) {
	location, err := time.LoadLocation(zone)
	if err != nil || zone == "Local" || zone == "localtime" { // local zones differ between nodes
		return nil, unknownZone(zone)
	}
	// Reject "=", or the library would take a time zone from the text.
	if len(text) > expressionBytesMax || strings.Contains(text, "=") {
		return nil, fmt.Errorf("invalid cron expression %s: %s", core.Quote(text), allowed)
	}
	if strings.HasPrefix(text, intervalPrefix) {
		return parseInterval(text, location)
	}
	days, plain := takeMonthDays(text)
	parsed, err := parser.Parse(withSundayZero(plain))
	if err != nil {
		if token := notANumber.FindStringSubmatch(err.Error()); token != nil {
			err = fmt.Errorf("%s is not a valid value (use L for the last day of the month, FRI#2 for its second Friday and FRIL for its last; W is not supported)",
				core.Quote(token[1]))
		}
		return nil, fmt.Errorf("invalid cron expression %s: %v; %s", core.Quote(text), err, allowed)
	}
	e := &Expression{fields: parsed.(*robfig.SpecSchedule), zone: location, days: days}
	if days != nil {
		days.takeOver(e.fields)
	}
	// A field of only commas is empty, and the library would try every second for five years.
	if e.fields.Second == 0 || e.fields.Minute == 0 || e.Next(0) == Never {
		return nil, fmt.Errorf("cron expression %s does not match any date", core.Quote(text))
	}
	return e, nil
}

func unknownZone(zone string) error {
	return fmt.Errorf("unknown time zone %s: use an IANA name such as Europe/Berlin",
		core.Quote(zone))
}

var (
	weekdays = []string{"0", "1", "2", "3", "4", "5", "6", "7",
		"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	// toSunday matches 7 or a range that ends with Sunday. It captures the first day and the step.
	toSunday = regexp.MustCompile(`^(?:7|(\w+)-(?:7|sun))(?:/([1-9]\d?))?$`)
)

// withSundayZero expands weekday items that end the week with Sunday, which the library knows only
// as day 0. Malformed items are left for the library to reject.
func withSundayZero(text string) string {
	fields := strings.Fields(text)
	if len(fields) < 5 {
		return text
	}
	var days []string
	for item := range strings.SplitSeq(strings.ToLower(fields[len(fields)-1]), ",") {
		match, first := toSunday.FindStringSubmatch(item), -1
		if match != nil {
			first = slices.Index(weekdays, cmp.Or(match[1], "7")) % 8
		}
		if first < 0 || first == 0 && strings.Contains(item, "-sun") { // sun-sun is a single day
			days = append(days, item)
			continue
		}
		step, _ := strconv.Atoi(cmp.Or(match[2], "1"))
		for day := first; day <= 7; day += step {
			days = append(days, weekdays[day%7])
		}
	}
	fields[len(fields)-1] = strings.Join(days, ",")
	return strings.Join(fields, " ")
}

// Next returns the first due time after the given time.
func (e *Expression) Next(after int64) int64 {
	if e.every != 0 {
		return (after/e.every + 1) * e.every
	}
	namesHours := e.fields.Hour&everyHour != everyHour
	at := time.UnixMilli(after).In(e.zone)
	passed := localTime(at)
	if start, _ := at.ZoneBounds(); namesHours && !start.IsZero() {
		if before := localTime(start.Add(-time.Second)); before.After(passed) {
			passed = before // the clock was set back; skip the repeated times
		}
	}
	for { // iterate over the periods in which the zone's UTC offset is constant
		next := e.nextLocalTime(passed)
		if next.IsZero() {
			return Never
		}
		due := at.Add(max(0, next.Sub(localTime(at))))
		_, end := at.ZoneBounds()
		// ZoneBounds can return an end that is not after the time it was given. This happens on the
		// last day of a leap year, in years beyond the zone's transition table.
		if !end.IsZero() && !end.After(at) {
			end = at.Add(time.Hour).Truncate(time.Hour)
		}
		if end.IsZero() || due.Before(end) {
			return due.UnixMilli()
		}
		if at = end; !namesHours {
			passed = localTime(at).Add(-time.Second)
		}
	}
}

// Latest returns the last due time at or before now. first must be a due time at or before now.
func (e *Expression) Latest(first, now int64) int64 {
	for end := now; e.Next(first) <= now; { // binary search: downtime may span millions
		middle := first + (end-first)/2
		if next := e.Next(middle); next <= now {
			first = next
		} else {
			end = middle
		}
	}
	return first
}

// localTime returns the wall clock time in t's zone, expressed as a UTC time.
func localTime(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}
