package main

import (
	"regexp"
	"strings"
)

var (
	// starStep matches a field such as */2, which crontab treats as unrestricted.
	starStep = regexp.MustCompile(`^\*/0*([2-9]|[1-9]\d+)$`)
	// numberedDay matches a weekday field with a day from 1 to 7, and zeroDay one with the day 0.
	numberedDay = regexp.MustCompile(`(^|[,-])[1-7]`)
	zeroDay     = regexp.MustCompile(`(^|,)0`)
)

// cronAmbiguity returns the reason to reject an expression that other schedulers run on different days, or "".
// The broker accepts such expressions, because existing schedules have them.
func cronAmbiguity(text string) string {
	fields := strings.Fields(text)
	if len(fields) < 5 {
		return ""
	}
	day, weekday := fields[len(fields)-3], fields[len(fields)-1]
	anyDay := func(field string) bool { return field == "*" || field == "?" || field == "*/1" }
	switch {
	case starStep.MatchString(day) && !anyDay(weekday), starStep.MatchString(weekday) && !anyDay(day):
		return "the schedule would run when either the day or the weekday matches, but in crontab only when both match; if you mean either, write the step with a range, such as 1-31/2"
	case day == "?" && numberedDay.MatchString(weekday) && !zeroDay.MatchString(weekday):
		return "weekday 1 is Monday here, but Sunday in Quartz and EventBridge: use names such as MON"
	}
	return ""
}
