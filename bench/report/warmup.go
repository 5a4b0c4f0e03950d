package report

import (
	"slices"
	"strings"
)

// RecordWarmup adds the rate and latency of one warmup. The subject distinguishes a row's servers or
// workloads, and may be empty. The latency is nil if it was not measured.
func (r *Row) RecordWarmup(subject string, rate float64, latency *Latency) {
	name := func(what string) string { return strings.TrimSuffix(what+", "+subject, ", ") }
	r.RecordWarmupFigure(name("rate"), UnitRecords, rate)
	if latency != nil {
		r.RecordWarmupFigure(name("p50"), UnitMillis, latency.P50)
		r.RecordWarmupFigure(name("p99"), UnitMillis, latency.P99)
	}
}

// RecordWarmupFigure is like Record for a value that was measured during a warmup.
func (r *Row) RecordWarmupFigure(what, unit string, value float64) {
	warmup := Row{Figures: r.Warmup}
	warmup.Record(what, unit, value)
	r.Warmup = warmup.Figures
}

// printedFigures returns the figures of the steady state, followed by those of the warmup.
func (r *Row) printedFigures() []Figure {
	figures := slices.Clone(r.Figures)
	for _, f := range r.Warmup {
		f.What = "warmup: " + f.What
		figures = append(figures, f)
	}
	return figures
}
