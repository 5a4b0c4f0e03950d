package limit

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// moved returns the successor of a limiter that has answered one report. Its monotonic clock starts at 0.
func moved(config core.QueueGroupConfig, r Report, exact bool) *Limiter {
	old, next := New(0, config, func(core.PartitionID) {}), New(0, config, func(core.PartitionID) {})
	old.Report(int64(WarmUp), 1, r)
	shares, state := old.HandOver(int64(WarmUp))
	next.AdoptShares(0, shares)
	next.Adopt(0, state, exact)
	return next
}

func TestANewLimiterKeepsTheRate(t *testing.T) {
	config := core.QueueGroupDefaults()
	config.RateMax = core.PerSecond / 60
	for _, exact := range []bool{true, false} {
		l := moved(config, Report{Partition: 1, Wanted: 1}, exact)
		early := l.Report(int64(59*time.Second), 2, Report{Partition: 1, Wanted: 1})
		if due := l.Report(int64(time.Minute), 3, Report{Partition: 1, Wanted: 1}); early != 0 || due != 1 {
			t.Errorf("exact %v: got %d permits after 59 s and %d after 60 s, want 0 and 1", exact, early, due)
		}
	}
}

func TestANewLimiterGrantsOnlyTheUnusedPermits(t *testing.T) {
	config := core.QueueGroupDefaults()
	config.InFlightMax = 5
	for exact, want := range map[bool]int{true: 2, false: 0} {
		l := moved(config, Report{Partition: 1, Wanted: 3}, exact)
		if got := l.Report(0, 1, Report{Partition: 2, Wanted: 9}); got != want {
			t.Errorf("exact %v: got %d permits, want %d", exact, got, want)
		}
	}
}

func TestLeasesThatANewLeaderTookOverCountOnce(t *testing.T) {
	config := core.QueueGroupDefaults()
	config.InFlightMax = 5
	for tookOver, want := range map[bool]int{true: 3, false: 1} {
		l := moved(config, Report{Partition: 1, Held: 2}, true)
		if got := l.Report(0, 1, Report{Partition: 1, Epoch: 1, Held: 2, Wanted: 9, TookOver: tookOver}); got != want {
			t.Errorf("took over %v: got %d permits, want %d", tookOver, got, want)
		}
	}
}
