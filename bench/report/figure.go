package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

// Figure is one measured quantity of several runs.
type Figure struct {
	What   string    `json:"what"`
	Unit   string    `json:"unit"`
	Values []float64 `json:"values"` // one per run, in order
	Median float64   `json:"median"`
	Low    float64   `json:"low"`
	High   float64   `json:"high"`
	Floor  *Bound    `json:"floor,omitempty"` // threshold for the median
	Held   *bool     `json:"held,omitempty"`  // nil without a threshold
}

// Bound is a minimum or a maximum for a figure. The other field is nil.
type Bound struct {
	Least *float64 `json:"at_least,omitempty"`
	Most  *float64 `json:"at_most,omitempty"`
}

// AtLeast bounds a figure from below.
func AtLeast(v float64) *Bound { return &Bound{Least: &v} }

// AtMost bounds a figure from above.
func AtMost(v float64) *Bound { return &Bound{Most: &v} }

// Units, as they appear in the output.
const (
	UnitRecords    = "records/s"
	UnitBytes      = "MB/s"
	UnitMillis     = "ms"
	UnitMicros     = "µs"
	UnitSeconds    = "s"
	UnitCores      = "cores"
	UnitShare      = "x" // a ratio
	UnitMemory     = "MB"
	UnitRequests   = "requests"
	UnitObjects    = "objects/request"
	UnitOperations = "operations/s"
)

// NewFigure computes the median and range of the values. For an even count, the median is the mean
// of the middle two.
func NewFigure(what, unit string, values []float64, floor *Bound) Figure {
	f := Figure{What: what, Unit: unit, Values: values, Floor: floor}
	if len(values) == 0 {
		return f
	}
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	f.Low, f.High, f.Median = sorted[0], sorted[n-1], (sorted[(n-1)/2]+sorted[n/2])/2
	if floor != nil {
		held := (floor.Least == nil || f.Median >= *floor.Least) &&
			(floor.Most == nil || f.Median <= *floor.Most)
		f.Held = &held
	}
	return f
}

// Check compares the median with a regression threshold, which may be nil.
func (f *Figure) Check(floor *Bound) { *f = NewFigure(f.What, f.Unit, f.Values, floor) }

// Median returns the median of the values, or 0 if there are none.
func Median(values []float64) float64 { return NewFigure("", "", values, nil).Median }

// Ratios divides each value by the baseline of the same run.
func Ratios(values, baselines []float64) (ratios []float64) {
	for i := range min(len(values), len(baselines)) {
		ratios = append(ratios, values[i]/baselines[i])
	}
	return ratios
}

// Millis converts a duration to milliseconds.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Text formats a bound for a table. It returns "" for nil.
func (b *Bound) Text(unit string) string {
	word, value := "at most", 0.0
	switch {
	case b == nil:
		return ""
	case b.Least != nil:
		word, value = "at least", *b.Least
	default:
		value = *b.Most
	}
	text := strconv.FormatFloat(value, 'f', -1, 64)
	if value >= 1000 {
		text = Grouped(int64(math.Round(value)))
	}
	return word + " " + text + " " + unit
}

// amount formats a value with a precision that suits its unit.
func amount(v float64, unit string) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case unit == UnitRecords, unit == UnitOperations, unit == UnitRequests:
		return Grouped(int64(math.Round(v)))
	case unit == UnitBytes, unit == UnitMemory:
		return fmt.Sprintf("%.1f", v)
	case unit == UnitObjects:
		return fmt.Sprintf("%.5f", v)
	case unit == UnitMillis:
		return millis(v)
	}
	return fmt.Sprintf("%.2f", v)
}

// value is the median with its unit.
func (f *Figure) value() string {
	if len(f.Values) == 0 {
		return "-"
	}
	return amount(f.Median, f.Unit) + " " + f.Unit
}

// spread is the lowest and the highest value.
func (f *Figure) spread() string {
	if len(f.Values) < 2 {
		return ""
	}
	return amount(f.Low, f.Unit) + " to " + amount(f.High, f.Unit)
}

// verdict says whether the threshold is met.
func (f *Figure) verdict() string {
	switch {
	case f.Held == nil:
		return ""
	case *f.Held:
		return "met"
	}
	return "not met"
}
