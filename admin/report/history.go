package report

import "strings"

// SeriesMax bounds the series of one HistoryQuery.
const SeriesMax = 100

// HistoryQuery asks for the recent past of some series.
type HistoryQuery struct {
	// Series are names of metrics, followed by a colon and the values of their labels if they have
	// any: pulsemq_group_lag_seconds:billing. Shards are added up.
	Series  []string `json:"series"`
	Seconds int      `json:"seconds"`
}

// History has a Series for each that was asked for, in that order.
type History struct {
	Series []Series `json:"series"`
}

// Series are values at even distances. The last one is of now.
type Series struct {
	StepSeconds int       `json:"step_seconds"`
	LastSeconds float64   `json:"last_seconds" doc:"Between the last two values: the newest step is not over."`
	Values      []float32 `json:"values" doc:"Oldest first, fewer than asked for when the series is younger. Counters are per second."`
}

// IsAge says whether a metric's values from several shards or brokers give their greatest one
// rather than their sum.
func IsAge(metric string) bool { return strings.HasSuffix(metric, "_seconds") }

// Combine is a metric's value over two shards or brokers.
func Combine[F float32 | float64](metric string, a, b F) F {
	if IsAge(metric) {
		return max(a, b)
	}
	return a + b
}
