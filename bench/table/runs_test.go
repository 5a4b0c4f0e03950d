package table

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestDiscardedRunsLeaveNoResults(t *testing.T) {
	b, row, attempt := Bench{Log: io.Discard, Runs: 2, Duration: time.Second}, new(report.Row), 0
	b.Steal.Meter = func() func() float64 { return func() float64 { return float64(attempt % 2) } }
	results, err := b.collect(row, func() (*report.Result, error) {
		attempt++
		row.Record("attempt", "", float64(attempt))
		return &report.Result{RecordsPerSecond: float64(attempt)}, nil
	})
	want := []float64{2, 4}
	if err != nil || !slices.Equal(row.Figure("attempt").Values, want) || !slices.Equal(results.values(recordRate), want) {
		t.Errorf("got %+v, %v and %v, want %v in both", row.Figures, results.values(recordRate), err, want)
	}
}
