// Package history keeps recent values of selected metrics in bounded memory. The history is lost
// when the process exits; use Prometheus for long-term storage.
package history

import (
	"slices"
	"strings"
	"time"
)

// Key identifies a series by its metric and its slash-separated label values.
type Key struct{ Metric, Subject string }

// Resolution is how many values are kept, and how far apart.
type Resolution struct {
	Step   time.Duration
	Points int
}

// Retention tiers, each with its finest resolution first. All start with the same step, so that the
// topics' current rates add up to the node's.
var (
	Day     = []Resolution{{2 * time.Second, 300}, {10 * time.Second, 360}, {time.Minute, 1440}}
	Hour    = []Resolution{{2 * time.Second, 6}, {10 * time.Second, 360}}
	Minutes = []Resolution{{2 * time.Second, 6}, {10 * time.Second, 31}} // enough for alerts
)

// TenMinutes is for counters whose current rate is not displayed.
var TenMinutes = []Resolution{{time.Minute, 11}}

// CoarseHour is for a counter of rare events.
var CoarseHour = []Resolution{{5 * time.Minute, 13}}

const (
	// longSeriesMax limits the series kept for an Hour, and seriesMax limits all series. With 150
	// series kept for a Day, the values take at most 5 MB.
	longSeriesMax = 1_600
	seriesMax     = 11_000
)

// Store holds the history. It is not safe for concurrent use.
type Store struct {
	keep   func(Key) []Resolution
	series map[Key]*series
	long   int           // series that are kept for an Hour
	now    time.Duration // time of the newest sample, since the counters were 0
	newest map[Key]float64
}

// series has one ring per resolution. For a counter, the rings hold its per-second rate.
type series struct {
	since time.Duration
	rings []ring
	long  bool
	seen  time.Duration // when it last had a value
}

// New returns an empty store. keep returns the resolutions for a series; if it returns nil, only
// the newest value is kept.
func New(keep func(Key) []Resolution) *Store {
	return &Store{keep: keep, series: map[Key]*series{}}
}

// Add takes the values of all series, later than the last ones. A series that is kept for an
// Hour continues with zeros when it has no value, because its partitions may have moved to another
// node and charts add up all nodes. Other series without a value are forgotten.
func (s *Store) Add(now time.Duration, values map[Key]float64) {
	if now <= s.now {
		return
	}
	crowded := s.long+s.countNew(values) > longSeriesMax
	for key, one := range s.series {
		if _, there := values[key]; there {
			continue
		}
		if one.long && !crowded && now-one.seen < time.Hour {
			for i := range one.rings {
				one.rings[i].fill(s.now, now, 0, 0, isCounter(key))
			}
			continue
		}
		delete(s.series, key)
		if one.long {
			s.long--
		}
	}
	for key, value := range values {
		counter := isCounter(key)
		one := s.series[key]
		if one == nil {
			if one = s.begin(key); one == nil {
				continue
			}
			one.since = now // a gauge's past is unknown; a counter was 0
			if counter {
				one.since = s.now + 1
			}
		}
		if one.seen = now; counter {
			// A topic's sum drops when a partition leaves the node. Don't count the remainder as
			// growth.
			value = max(0, value-s.newest[key]) / (now - s.now).Seconds()
		}
		for i := range one.rings {
			one.rings[i].fill(s.now, now, s.newest[key], value, counter)
		}
	}
	s.now, s.newest = now, values
}

func isCounter(key Key) bool {
	return strings.HasSuffix(key.Metric, "_total") || strings.HasSuffix(key.Metric, "_bucket")
}

// countNew returns how many of the values begin a series that is kept for an Hour.
func (s *Store) countNew(values map[Key]float64) (n int) {
	for key := range values {
		if _, known := s.newest[key]; !known && s.series[key] == nil &&
			slices.Equal(s.keep(key), Hour) {
			n++
		}
	}
	return n
}

func (s *Store) begin(key Key) *series {
	resolutions := s.keep(key)
	if resolutions == nil || len(s.series) >= seriesMax && !slices.Equal(resolutions, Day) {
		return nil
	}
	one := &series{}
	if slices.Equal(resolutions, Hour) {
		if one.long = s.long < longSeriesMax; one.long {
			s.long++
		} else {
			resolutions = Minutes
		}
	}
	for _, r := range resolutions {
		one.rings = append(one.rings, ring{r.Step, make([]float32, r.Points)})
	}
	s.series[key] = one
	return one
}

// Rebase shifts a gauge's past so that it ends at value. Call it before Add when the gauge has
// jumped for a reason that must not count as a trend.
func (s *Store) Rebase(key Key, value float64) {
	one, step := s.series[key], value-s.newest[key]
	if one == nil {
		return
	}
	for _, r := range one.rings {
		for i := range r.values {
			r.values[i] += float32(step)
		}
	}
	s.newest[key] = value
}

// Subjects returns the sorted subjects of a metric's series.
func (s *Store) Subjects(metric string) (subjects []string) {
	for key := range s.newest {
		if key.Metric == metric {
			subjects = append(subjects, key.Subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

// Last returns a series' newest value, or 0 if it has none.
func (s *Store) Last(key Key) float64 { return s.newest[key] }

// Window returns a series' values over the last span, oldest first, at the finest resolution that
// covers the span.
func (s *Store) Window(key Key, span time.Duration) (values []float32, step time.Duration) {
	one := s.series[key]
	if one == nil {
		return nil, 0
	}
	rings := one.rings
	for len(rings) > 1 && rings[0].span() < span {
		rings = rings[1:]
	}
	return rings[0].read(max(one.since, s.now-span+1), s.now), rings[0].step
}

// Covers reports whether a series has existed for the whole of the last span.
func (s *Store) Covers(key Key, span time.Duration) bool {
	one := s.series[key]
	return one != nil && s.now-one.since >= span
}

// LastStep returns how much of its step the newest value of a Window covers.
func (s *Store) LastStep(step time.Duration) time.Duration { return (s.now-1)%max(step, 1) + 1 }

// Increase returns a counter's growth over roughly the last span, and the exact duration covered.
func (s *Store) Increase(key Key, span time.Duration) (sum float64, in time.Duration) {
	values, step := s.Window(key, span)
	for i, v := range values {
		if i == len(values)-1 {
			step = s.LastStep(step)
		}
		sum += float64(v) * step.Seconds()
		in += step
	}
	return sum, in
}

// Delta returns a gauge's change over roughly the last span, and the exact duration covered.
func (s *Store) Delta(key Key, span time.Duration) (change float64, in time.Duration) {
	values, step := s.Window(key, span)
	if len(values) < 2 {
		return 0, 0
	}
	return float64(values[len(values)-1] - values[0]),
		time.Duration(len(values)-2)*step + s.LastStep(step)
}

// PerSecond converts the result of Increase or Delta to a rate.
func PerSecond(amount float64, in time.Duration) float64 {
	return amount / max(in.Seconds(), 1)
}
