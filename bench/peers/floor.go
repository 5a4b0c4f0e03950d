package main

import "fmt"

// Floor is a regression threshold that compares two contestants in the same run.
type Floor struct {
	Ours, Against string // keys
	Figure        *figure
	Bound         float64
}

// figure is the quantity that a threshold limits: a minimum rate or a maximum latency.
type figure struct {
	words, unit string
	of          func(ours, other *Standing, run int) float64
}

var (
	rateTimes = &figure{"at least", "x",
		func(a, b *Standing, i int) float64 { return a.Rates[i] / b.Rates[i] }}
	p50Times = &figure{"p50 at most", "x",
		func(a, b *Standing, i int) float64 { return a.P50[i] / b.P50[i] }}
	p99Times = &figure{"p99 at most", "x",
		func(a, b *Standing, i int) float64 { return a.P99[i] / b.P99[i] }}
	p50Above = &figure{"p50 higher by at most", "ms",
		func(a, b *Standing, i int) float64 { return a.P50[i] - b.P50[i] }}
	p999Millis = &figure{"p99.9 at most", "ms",
		func(a, _ *Standing, i int) float64 { return a.P999[i] }}
)

func (f *figure) values(ours, other *Standing) (values []float64) {
	for run := range ours.Rates {
		values = append(values, f.of(ours, other, run))
	}
	return values
}

// judge checks each key's best standing against the thresholds. A threshold gets no verdict if one
// of its contestants failed or was left out.
func judge(standings []Standing, floors []Floor) {
	best := make(map[string]*Standing)
	for i, s := range standings {
		if s.Failed == "" && (best[s.Key] == nil || s.Median > best[s.Key].Median) {
			best[s.Key] = &standings[i]
		}
	}
	first := best[standings[0].Key]
	for i := range standings {
		if s := &standings[i]; s.Failed == "" {
			s.Best, s.Ratios = best[s.Key] == s, rateTimes.values(first, s)
			s.Ratio = median(s.Ratios)
		}
	}
	for _, f := range floors {
		ours, other := best[f.Ours], best[f.Against]
		if ours == nil || other == nil {
			continue
		}
		v := Verdict{Unit: f.Figure.unit, Values: f.Figure.values(ours, other),
			Floor: fmt.Sprintf("%s: %s %g %s", f.Ours, f.Figure.words, f.Bound, f.Figure.unit)}
		v.Met = median(v.Values) <= f.Bound
		if f.Figure == rateTimes {
			if v.Met = median(v.Values) >= f.Bound; ours == first {
				other.Floor, other.FloorMet = f.Bound, v.Met
			}
		}
		other.Verdicts = append(other.Verdicts, v)
	}
}
