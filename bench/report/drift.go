package report

import (
	"errors"
	"fmt"
)

// SoakStepsMin is the fewest steps in which Drift can find a trend: a warmup, and two to compare.
const SoakStepsMin = 3

// drifts lists what must stay level. The slack keeps small values from failing on noise.
var drifts = []struct {
	name, unit    string
	of            func(*LadderStep) float64
	factor, slack float64
}{
	{"p50", UnitMillis, func(s *LadderStep) float64 { return s.Broker.Latency.P50 }, 1.5, 0.2},
	{"p99", UnitMillis, func(s *LadderStep) float64 { return s.Broker.Latency.P99 }, 2, 2},
	{"the broker's memory", UnitMemory, (*LadderStep).resident, 1.1, 16},
}

// Drift returns an error if latency or memory grew over steps at the same rate. It skips the first
// step, in which caches fill, and compares the medians of the first and last third of the others.
func (l *Ladder) Drift() error {
	if len(l.Steps) < SoakStepsMin {
		return nil
	}
	steps := l.Steps[1:]
	third := max(len(steps)/3, 1)
	var errs []error
	for _, d := range drifts {
		var values []float64
		for i := range steps {
			values = append(values, d.of(&steps[i]))
		}
		first, last := Median(values[:third]), Median(values[len(values)-third:])
		if allowed := first*d.factor + d.slack; last > allowed {
			errs = append(errs, fmt.Errorf("%s grew from %s to %s %s, and at most %s %[4]s is allowed", d.name,
				amount(first, d.unit), amount(last, d.unit), d.unit, amount(allowed, d.unit)))
		}
	}
	return errors.Join(errs...)
}
