package cron

import (
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	intervalPrefix = "@every"
	intervalMax    = 366 * core.Day
)

// parseInterval reads "@every 90m". The schedule runs at the multiples of the interval since the
// Unix epoch, so every leader computes the same times.
func parseInterval(text string, zone *time.Location) (*Expression, error) {
	given := strings.TrimSpace(strings.TrimPrefix(text, intervalPrefix))
	every, err := time.ParseDuration(given)
	if err != nil {
		every, err = core.ParseDuration(given)
	}
	if err != nil || every < time.Second || every > intervalMax || every%time.Second != 0 {
		return nil, fmt.Errorf("invalid cron expression %s: the interval must be whole seconds from 1s to 366d, such as @every 90m",
			core.Quote(text))
	}
	if zone != time.UTC {
		return nil, fmt.Errorf("cron expression %s cannot have a time zone: remove the time zone, or use a five-field cron expression to run at a local time",
			core.Quote(text))
	}
	return &Expression{every: every.Milliseconds(), zone: zone}, nil
}
