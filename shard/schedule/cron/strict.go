package cron

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// The positions of fields in an expression with seconds.
const (
	hourField  = 2
	monthField = 4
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
	first := len(fieldKinds) - len(fields) // 1 if there are no seconds
	for i, field := range fields {
		for item := range strings.SplitSeq(field, ",") {
			if err := checkItem(first+i, item, first == 0); err != nil {
				return nil, fmt.Errorf("invalid cron expression %s: %w", core.Quote(text), err)
			}
		}
	}
	return e, nil
}

// checkItem checks one element of a field's comma-separated list.
func checkItem(field int, item string, hasSeconds bool) error {
	kind := fieldKinds[field]
	span, stepText, _ := strings.Cut(item, "/")
	step, _ := strconv.Atoi(stepText) // Parse has checked it
	switch {
	// An EventBridge expression has no seconds field, so its ? ends up in the hour or month field.
	case strings.Contains(span, "?") && (field == monthField || field == hourField && hasSeconds):
		return fmt.Errorf("? is allowed only in the day and weekday fields, not in the %s field. A six-field expression starts with seconds: if this one is from EventBridge, remove the year",
			kind.name)
	case strings.HasPrefix(span, "*-"), strings.HasPrefix(span, "?-"):
		return fmt.Errorf("the range %s must start with a value", core.Quote(span))
	case step > kind.values:
		return fmt.Errorf("the %s step is %d, but it can be at most %d; for a fixed interval, use @every",
			kind.name, step, kind.values)
	}
	return nil
}
