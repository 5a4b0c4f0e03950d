package main

import (
	"slices"
	"time"
)

const (
	passed   = "ok"
	tooShort = "not judged: the run is too short"

	// windowMin covers a cycle of retention, compaction and sweeps.
	windowMin = 4 * time.Minute
	// windowSamplesMin is the fewest samples that represent a window.
	windowSamplesMin = 3
)

type point struct {
	at    time.Duration
	value float64
}

// windows are a measure's values in three equal periods after its warmup.
type windows [3][]float64

// A rule returns passed, or describes the failure.
type rule func(windows) string

// judge applies a measure's rule to the points of a run.
func (m *measure) judge(points []point, duration time.Duration) (w windows, verdict string) {
	warmup := max(m.warmup, duration/4)
	length := (duration - warmup) / time.Duration(len(w))
	if length < windowMin {
		return w, tooShort
	}
	for _, p := range points {
		if p.at >= warmup {
			i := min(int((p.at-warmup)/length), len(w)-1)
			w[i] = append(w[i], p.value)
		}
	}
	if min(len(w[0]), len(w[1]), len(w[2])) < windowSamplesMin {
		return w, "TOO FEW SAMPLES"
	}
	return w, m.rule(w)
}

// floor returns the lower quartile. It ignores the peaks of a sawtooth, and the dips that follow a stall.
func floor(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/4] }

// level fails if the floor rises by more than slack plus a fraction of its value. Both steps between the windows
// must contribute, because a single step is what a change of leaders looks like.
func level(slack, fraction float64) rule {
	return func(w windows) string {
		first, middle, last := floor(w[0]), floor(w[1]), floor(w[2])
		allowed := slack + fraction*first
		return failIf(last-first > allowed && min(middle-first, last-middle) > allowed/4, "GROWS")
	}
}

// below is for a measure with a fixed limit that a run is too short to reach.
func below(limit float64) rule {
	return func(w windows) string { return failIf(slices.Max(slices.Concat(w[:]...)) > limit, "OVER ITS LIMIT") }
}

// clears fails if a value is above 0 for most of the last window.
func clears(w windows) string { return failIf(floor(w[2]) > 0, "KEEPS FIRING") }

// continues fails if a counter doesn't rise in every window.
func continues(w windows) string {
	return failIf(slices.ContainsFunc(w[:], func(v []float64) bool { return v[len(v)-1] <= v[0] }), "STALLED")
}

func failIf(failed bool, verdict string) string {
	if failed {
		return verdict
	}
	return passed
}
