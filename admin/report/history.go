package report

import "strings"

// SeriesMax bounds the series of one HistoryQuery.
const SeriesMax = 100

// HistoryQuery requests the recent values of some series.
type HistoryQuery struct {
	// Series are names of metrics, followed by a colon and the values of their labels if they have
	// any: pulsemq_group_lag_seconds:billing. Shards are added up.
	Series  []string `json:"series"`
	Seconds int      `json:"seconds"`
}

// History has one Series for each requested series, in request order.
type History struct {
	Series  []Series `json:"series"`
	Missing []string `json:"missing,omitempty" doc:"Set if the values are incomplete. Each item names a node that is not included, and says why."`
}

// Series holds values at regular intervals. The last value is the current one.
type Series struct {
	StepSeconds int       `json:"step_seconds"`
	LastSeconds float64   `json:"last_seconds" doc:"The time between the last two values. It can be less than step_seconds, because the last step is still in progress."`
	Values      []float32 `json:"values" doc:"The values, oldest first. A new series has fewer than requested. Counters are reported as rates per second."`
}

// UsesMaximum reports whether a metric is combined across shards or brokers by taking the maximum
// instead of the sum. That applies to ages and loads.
func UsesMaximum(metric string) bool {
	return strings.HasSuffix(metric, "_seconds") || strings.HasSuffix(metric, "_load")
}

// Combine merges a metric's values from two shards or brokers.
func Combine[F float32 | float64](metric string, a, b F) F {
	if UsesMaximum(metric) {
		return max(a, b)
	}
	return a + b
}
