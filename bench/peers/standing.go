package main

import "slices"

// Standing is a contestant's result. Each list has one value per run.
type Standing struct {
	Key     string    `json:"key"`
	Name    string    `json:"name"`
	Detail  string    `json:"detail"`
	Version string    `json:"version,omitempty"`
	Rates   []float64 `json:"messages_per_second"`
	Median  float64   `json:"median"`
	Seconds []float64 `json:"seconds"`
	P50     []float64 `json:"p50_ms"` // of a request; 0 where it is not measured
	P99     []float64 `json:"p99_ms"`
	P999    []float64 `json:"p999_ms"`

	BySecond  [][]float64 `json:"messages_by_second"`
	Refused   int64       `json:"refused"`         // rejected requests in all runs
	DiskBytes uint64      `json:"disk_bytes_peak"` // of all runs

	Ratios []float64 `json:"ours_times"` // the first contestant's rate divided by this one's
	Ratio  float64   `json:"ours_times_median"`
	// among contestants with the same name
	Best     bool      `json:"best"`
	Floor    float64   `json:"ours_times_at_least,omitempty"` // threshold for Ratio
	FloorMet bool      `json:"floor_met"`
	Verdicts []Verdict `json:"floors,omitempty"` // thresholds that compare with this contestant
	Failed   string    `json:"failed,omitempty"` // why there is no result
}

// Verdict is a threshold and its measured values.
type Verdict struct {
	Floor  string    `json:"floor"`
	Unit   string    `json:"unit"`
	Values []float64 `json:"values"` // one per run; the median counts
	Met    bool      `json:"met"`
}

func (s *Standing) add(o Outcome) {
	s.Rates, s.Seconds = append(s.Rates, o.PerSecond()), append(s.Seconds, o.Took.Seconds())
	s.P50, s.P99 = append(s.P50, millis(o.P50)), append(s.P99, millis(o.P99))
	s.P999, s.BySecond = append(s.P999, millis(o.P999)), append(s.BySecond, o.BySecond)
	s.Refused, s.DiskBytes = s.Refused+o.Refused, max(s.DiskBytes, o.DiskBytes)
	s.Median, s.Version = median(s.Rates), o.Version
}

// slowestSeconds returns each run's slowest second as a fraction of its average rate. It skips runs
// that are too short.
func (s *Standing) slowestSeconds() (shares []float64) {
	for run, seconds := range s.BySecond {
		if len(seconds) > 1 {
			shares = append(shares, slices.Min(seconds)/s.Rates[run])
		}
	}
	return shares
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}
