package host

import (
	"io"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestRunsWithHighStealTimeAreRepeated(t *testing.T) {
	for _, c := range []struct {
		shares []float64 // of each expected attempt
		err    error
		want   report.StealCounts
	}{
		{shares: []float64{0.1}},
		{shares: []float64{0.11, 0}, want: report.StealCounts{Discarded: 1}},
		{shares: []float64{0.5, 0.5, 0.5}, want: report.StealCounts{Discarded: 2, Kept: 1}},
		{shares: []float64{0.5}, err: io.EOF},
	} {
		attempts := 0
		f := StealFilter{Meter: func() func() float64 { return func() float64 { return c.shares[attempts-1] } }}
		err := f.Do(io.Discard, func() error { attempts++; return c.err })
		if err != c.err || attempts != len(c.shares) || *f.Counts != c.want {
			t.Errorf("got %d attempts, %+v and %v, want %+v", attempts, *f.Counts, err, c)
		}
	}
}

func TestIdleSetupDoesNotHideStealTime(t *testing.T) {
	var now, stolen time.Duration
	f := StealFilter{Meter: func() func() float64 {
		began, before := now, stolen
		return func() float64 { return stealShare(stolen-before, now-began, 2) }
	}}
	err := f.Do(io.Discard, func() error {
		now += time.Minute
		f.EndSetup()
		now, stolen = now+2*time.Second, stolen+time.Second
		return nil
	})
	if err != nil || f.share() != 0.25 || f.Counts.Discarded == 0 {
		t.Errorf("got the share %v, %+v and %v, want 0.25 and discarded runs", f.share(), *f.Counts, err)
	}
}
