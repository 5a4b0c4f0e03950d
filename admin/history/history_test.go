package history

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"
)

func TestCounterRatesDoNotDependOnSampleTiming(t *testing.T) {
	s, key := New(func(Key) []Resolution { return Day }), Key{Metric: "a_total"}
	for _, ms := range []int{700, 2000, 2100, 13_000, 23_500, 9_000_000, 9_000_900} {
		s.Add(time.Duration(ms)*time.Millisecond, map[Key]float64{key: float64(ms)})
		for _, span := range []time.Duration{10 * time.Second, time.Hour, 24 * time.Hour} {
			values, _ := s.Window(key, span)
			if slices.Min(values) < 999.9 || slices.Max(values) > 1000.1 {
				t.Fatalf("at %d ms the last %v are %v", ms, span, values)
			}
		}
		if sum, _ := s.Increase(key, 24*time.Hour); math.Abs(sum-float64(ms)) > 1 {
			t.Fatalf("at %d ms it has grown by %v", ms, sum)
		}
	}
}

func TestGaugeHasNoValuesBeforeItsFirstSample(t *testing.T) {
	s, key := New(func(Key) []Resolution { return Hour }), Key{"lag", "billing"}
	s.Add(time.Minute, nil)
	s.Add(70*time.Second, map[Key]float64{key: 50})
	s.Add(80*time.Second, map[Key]float64{key: 80})
	if values, _ := s.Window(key, time.Hour); !slices.Equal(values, []float32{50, 80}) {
		t.Errorf("values are %v", values)
	}
	if got := PerSecond(s.Delta(key, time.Hour)); got != 3 {
		t.Errorf("it grows by %v a second", got)
	}
	s.Add(95*time.Second, map[Key]float64{key: 125}) // between two steps
	if values, _ := s.Window(key, time.Hour); !slices.Equal(values, []float32{50, 80, 110, 125}) {
		t.Errorf("values are %v", values)
	}
}

func TestMemoryIsBoundedWhileSeriesComeAndGo(t *testing.T) {
	s := New(func(Key) []Resolution { return Hour })
	for round := 1; round <= 3; round++ {
		values := map[Key]float64{}
		for i := range 2 * seriesMax {
			values[Key{"lag", fmt.Sprint(round, i)}] = 1
		}
		s.Add(time.Duration(round)*time.Minute, values)
		points := 0
		for _, one := range s.series {
			for _, r := range one.rings {
				points += len(r.values)
			}
		}
		if want := seriesMax*6 + longSeriesMax*360 + (seriesMax-longSeriesMax)*31; points != want {
			t.Fatalf("round %d keeps %d points, want %d", round, points, want)
		}
	}
}

// A topic's present rate is of the same seconds as its node's, however long each is kept.
func TestCurrentRatesAreConsistent(t *testing.T) {
	kept := map[string][]Resolution{"day": Day, "hour": Hour, "minutes": Minutes}
	s := New(func(key Key) []Resolution { return kept[key.Subject] })
	for second := 1; second < 60; second++ {
		values := map[Key]float64{}
		for name := range kept {
			values[Key{"in_total", name}] = float64(min(second, 23) * 100) // then the load ends
		}
		s.Add(time.Duration(second)*time.Second, values)
		want := PerSecond(s.Increase(Key{"in_total", "day"}, 10*time.Second))
		for key := range values {
			if got := PerSecond(s.Increase(key, 10*time.Second)); got != want {
				t.Fatalf("after %d s, kept for %s: %v/s, want %v", second, key.Subject, got, want)
			}
		}
	}
}

func TestChartKeepsItsHistoryWhenPartitionsMove(t *testing.T) {
	s, key := New(func(Key) []Resolution { return Hour }), Key{"lag", "billing"}
	s.Add(10*time.Second, map[Key]float64{key: 400})
	s.Add(20*time.Second, map[Key]float64{key: 400})
	s.Add(30*time.Second, nil)
	if values, _ := s.Window(key, time.Hour); !slices.Equal(values, []float32{400, 400, 0}) {
		t.Errorf("values are %v, want 400, 400, 0", values)
	}
	if subjects := s.Subjects("lag"); subjects != nil {
		t.Errorf("subjects are %v, want none", subjects)
	}
	if s.Add(2*time.Hour, nil); len(s.series) != 0 || s.long != 0 {
		t.Errorf("%d series are left after two hours, want none", len(s.series))
	}
}
