package main

import (
	"testing"
	"time"
)

func TestIsolationEndsWhileTheSpareCPUsAreBusy(t *testing.T) {
	var state isolation
	for i, step := range []struct {
		load   float64
		checks int
		want   bool
	}{
		{0.6, 100, true}, {0.9, 1, false}, {0.1, calmChecks - 1, false}, {0.6, 100, false},
		{0.1, calmChecks - 1, false}, {0.1, 1, true},
	} {
		for range step.checks {
			if got := state.update(step.load); got != step.want {
				t.Fatalf("step %d: isolated is %v, want %v", i, got, step.want)
			}
		}
	}
}

func TestBusyTimeCountsOnlyWorkOnTheGivenCPUs(t *testing.T) {
	const stat = "cpu  9 9 9 9 9 9 9 9\ncpu1 1 2 4 500 600 8 16 700 0 0\ncpu10 9 9 9 9 9 9 9 9\nintr 1 2\n"
	if got := busyTime(stat, []int{0, 1}); got != 310*time.Millisecond {
		t.Errorf("got %v, want 310ms", got)
	}
}
