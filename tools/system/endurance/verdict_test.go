package main

import (
	"io"
	"math"
	"testing"
	"time"
)

const fullRun = 90 * time.Minute

// sampled returns the history of a full run in which a measure follows a function of the minute.
func sampled(m *measure, f func(minute float64) float64) (h history) {
	for at := time.Duration(0); at <= fullRun; at += 30 * time.Second {
		h.add("node", m, point{at, f(at.Minutes())})
	}
	return h
}

func during(minute, from, to, value float64) float64 {
	if from <= minute && minute < to {
		return value
	}
	return 0
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		name    string
		measure *measure
		f       func(float64) float64
		want    string
	}{
		{"constant", goroutines, func(float64) float64 { return 60 }, passed},
		{"steady growth", goroutines, func(m float64) float64 { return 60 + m/2 }, "GROWS"},
		{"staircase", goroutines, func(m float64) float64 { return 10 * math.Floor(m/15) }, "GROWS"},
		{"growth with one dip", goroutines, func(m float64) float64 { return m - during(m, 80, 82, m) }, "GROWS"},
		{"one step", goroutines, func(m float64) float64 { return during(m, 50, 99, 100) }, passed},
		{"burst at the end", goroutines, func(m float64) float64 { return m/5 + during(m, 80, 99, 500) }, passed},
		{"cache that fills", payloads, func(m float64) float64 { return min(m, 20) }, passed},
		{"expiry after an hour", resident, func(m float64) float64 { return min(m, 62) }, passed},
		{"leak after an hour", resident, func(m float64) float64 { return min(m, 62) + m }, "GROWS"},
		{"charts", heap, func(m float64) float64 { return math.Mod(m, 25) / 10 }, passed},
		{"leak under charts", heap, func(m float64) float64 { return (m + math.Mod(m, 25)) / 10 }, "GROWS"},
		{"within a limit", metadataBytes, func(m float64) float64 { return m / 2 }, passed},
		{"over a limit", metadataBytes, func(m float64) float64 { return m }, "OVER ITS LIMIT"},
		{"brief alert", alerts, func(m float64) float64 { return during(m, 85, 99, 1) }, passed},
		{"lasting alert", alerts, func(m float64) float64 { return during(m, 60, 99, 1) }, "KEEPS FIRING"},
		{"steady work", work("sweeps"), func(m float64) float64 { return math.Floor(m / 10) }, passed},
		{"work that stops", work("sweeps"), func(m float64) float64 { return min(m, 60) }, "STALLED"},
		{"some failed samples", heap, func(m float64) float64 { return during(m, 70, 78, math.NaN()) }, passed},
		{"only failed samples", heap, func(float64) float64 { return math.NaN() }, "TOO FEW SAMPLES"},
	} {
		h := sampled(c.measure, c.f)
		if _, got := c.measure.judge(h[0].points, fullRun); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if err := h.report(io.Discard, fullRun); (err == nil) != (c.want == passed) {
			t.Errorf("%s: the report returned %v for the verdict %q", c.name, err, c.want)
		}
	}
}

func TestSawtoothPassesUnlessItRises(t *testing.T) {
	for period := 1.0; period <= 15; period++ {
		for phase := 0.0; phase < period; phase++ {
			for slope, want := range map[float64]string{0: passed, 0.5: "GROWS"} {
				h := sampled(topicBytes, func(m float64) float64 { return slope*m + 20*math.Mod(m+phase, period)/period })
				if _, got := topicBytes.judge(h[0].points, fullRun); got != want {
					t.Errorf("period %v, phase %v, slope %v: got %q, want %q", period, phase, slope, got, want)
				}
			}
		}
	}
}

func TestShortRunDoesNotPass(t *testing.T) {
	if sampled(resident, func(float64) float64 { return 1 }).report(io.Discard, time.Hour) == nil {
		t.Error("want an error for a run that ends during the warmup")
	}
}
