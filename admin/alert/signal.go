package alert

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
)

// function derives a signal from a metric's history. Functions are named as in PromQL.
type function string

const (
	last     function = ""
	increase function = "increase"
	delta    function = "delta"
	lowest   function = "min_over_time"
	highest  function = "max_over_time"
	// forecast extrapolates the last window's change forecastWindows windows ahead.
	forecast function = "forecast"

	forecastWindows = 8
)

// ForecastHistoryMin is the least history that a forecast is made from.
const ForecastHistoryMin = 5 * time.Minute

// unless is true while a signal is at or below its threshold, or the series does not exist.
const unless = "unless"

// shown marks a condition that always holds. It only supplies a value for the alert's detail.
const shown = "shown"

// condition compares a signal with a threshold. The same definition drives Measure and Judge and
// generates the PromQL.
type condition struct {
	function  function
	series    string // a metric, perhaps with one label: a_total{code="OVERLOADED"}
	minutes   int    // window length
	operator  string // ">", "<", "==", "!=", unless or shown
	threshold float64
}

// signal returns the PromQL for the compared value, before aggregation across shards and brokers.
func (c condition) signal() string {
	switch c.function {
	case last:
		return c.series
	case forecast:
		return fmt.Sprintf("%s + %d * delta(%[1]s[%[3]dm])", c.series, forecastWindows, c.minutes)
	}
	return fmt.Sprintf("%s(%s[%dm])", c.function, c.series, c.minutes)
}

func (c condition) key() history.Key {
	metric, label, _ := strings.Cut(c.series, "{")
	_, value, _ := strings.Cut(strings.TrimSuffix(label, `"}`), `="`)
	return history.Key{Metric: metric, Subject: value}
}

func (c condition) measure(h *history.Store, key history.Key) float64 {
	window := time.Duration(c.minutes) * time.Minute
	values, step := h.Window(key, window)
	change, in := h.Delta(key, window)
	switch {
	case c.function == increase:
		sum, _ := h.Increase(key, window)
		return sum
	case c.function == delta:
		return change
	case c.function == forecast && in >= ForecastHistoryMin:
		return h.Last(key) + forecastWindows*window.Seconds()*history.PerSecond(change, in)
	case c.function == lowest && len(values) > 0 && !h.Covers(key, window):
		return 0 // the history doesn't cover the window yet
	case c.function == lowest && len(values) > 0:
		// Each value is from the end of its step, so one more is needed to reach the window's
		// start.
		values, _ = h.Window(key, window+step)
		return float64(slices.Min(values))
	case c.function == highest && len(values) > 0:
		return float64(slices.Max(values))
	}
	return h.Last(key)
}

func (c condition) holds(value float64) bool {
	switch c.operator {
	case ">":
		return value > c.threshold
	case "!=":
		return value != c.threshold
	case shown:
		return true
	case unless:
		return value <= c.threshold
	case "<":
		return value < c.threshold
	}
	return value == c.threshold
}

// NeedsHistory reports whether any alert uses past values of a series.
func NeedsHistory(key history.Key) bool {
	return windowed()[key] || windowed()[history.Key{Metric: key.Metric}]
}

var windowed = sync.OnceValue(func() map[history.Key]bool {
	keys := map[history.Key]bool{}
	for _, a := range Table {
		for _, c := range a.when {
			keys[c.key()] = keys[c.key()] || c.function != last
		}
	}
	return keys
})

// Measure computes one broker's signals. Those that are 0 are left out.
func Measure(h *history.Store) report.Signals {
	signals := report.Signals{}
	for _, a := range Table {
		for _, c := range a.when {
			key, values := c.key(), map[string]float64{}
			for _, subject := range h.Subjects(key.Metric) {
				if key.Subject != "" && subject != key.Subject {
					continue
				}
				value := c.measure(h, history.Key{Metric: key.Metric, Subject: subject})
				if a.Scope == Node && !a.PerShard || a.Scope == Cluster {
					subject = ""
				}
				if value != 0 {
					values[subject] += value
				}
			}
			if len(values) > 0 {
				signals[a.signalOf(c)] = values
			}
		}
	}
	return signals
}
