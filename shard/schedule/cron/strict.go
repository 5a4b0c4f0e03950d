package cron

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// The positions of the day fields in an expression with seconds.
const (
	dayField     = 3
	weekdayField = 5
)

// fieldKinds are the names of the six fields and how many values each has.
var fieldKinds = [...]struct {
	name   string
	values int
}{{"second", 60}, {"minute", 60}, {"hour", 24}, {"day", 31}, {"month", 12}, {"weekday", 7}}

// ParseNew is Parse for a schedule that is being set. It also rejects expressions that would run at
// other times than their author expects. Stored schedules skip this check, so they keep running.
func ParseNew(text, zone string) (*Expression, error) {
	if zone != "" && (path.Clean(zone) != zone || path.Base(zone) == "localtime") {
		return nil, unknownZone(zone)
	}
	e, err := Parse(text, zone)
	if err != nil || strings.HasPrefix(text, "@") {
		return e, err
	}
	fields := strings.Fields(text)
	if len(fields) < len(fieldKinds) {
		fields = append([]string{"0"}, fields...)
	}
	if err := checkFields(fields); err != nil {
		return nil, fmt.Errorf("invalid cron expression %s: %w", core.Quote(text), err)
	}
	return e, nil
}

func checkFields(fields []string) error {
	for i, field := range fields {
		for item := range strings.SplitSeq(field, ",") {
			if err := checkItem(i, item); err != nil {
				return err
			}
		}
	}
	day, weekday := fields[dayField], fields[weekdayField]
	if day == "?" && numbersDays(weekday) {
		return errors.New("with ? as the day, write weekdays as names such as MON, because Quartz and EventBridge number them differently from crontab")
	}
	if !isAny(day) && !isAny(weekday) && (day[0] == '*' || weekday[0] == '*') {
		return errors.New("with a */N step in the day or weekday, crontab runs when both match, but PulseMQ would run when either does; set one of them to *, or write a range such as 1-31/2 to mean either")
	}
	return nil
}

// checkItem checks one element of a field's comma-separated list.
func checkItem(field int, item string) error {
	kind := fieldKinds[field]
	span, stepText, _ := strings.Cut(item, "/")
	step, _ := strconv.Atoi(stepText) // Parse has checked it
	switch {
	case strings.Contains(span, "?") && field != dayField && field != weekdayField:
		return fmt.Errorf("? is allowed only as the day or weekday, but it is the %s here; six fields start with seconds, so remove the year from an EventBridge expression",
			kind.name)
	case strings.HasPrefix(span, "*-"), strings.HasPrefix(span, "?-"):
		return fmt.Errorf("the range %s must start with a value", core.Quote(span))
	case step > kind.values:
		return fmt.Errorf("the %s step is %d, but it can be at most %d; for a fixed interval, use @every",
			kind.name, step, kind.values)
	}
	return nil
}

func isAny(field string) bool { return field == "*" || field == "?" || field == "*/1" }

// numbersDays reports whether a weekday field gives any day as a number.
func numbersDays(field string) bool {
	for item := range strings.SplitSeq(field, ",") {
		if span, _, _ := strings.Cut(item, "/"); strings.ContainsAny(span, "01234567") {
			return true
		}
	}
	return false
}
