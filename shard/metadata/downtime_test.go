package metadata

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestDowntimeCountsOnlyWhileInTouchWithTheCluster(t *testing.T) {
	var d downtimes
	var now time.Duration
	step := time.Duration(peerTimeout) / 2
	beats := func(hasLeader bool, hears ...core.NodeID) {
		for range 10 {
			now += step
			d.heartbeat(2, hears, int64(now), hasLeader)
		}
	}
	expect := func(when string, want time.Duration) {
		t.Helper()
		if got := d.of(3); got != want || d.of(2) != 0 {
			t.Errorf("%s: node 3 has been down for %v, want %v; node 2 for %v", when, got, want, d.of(2))
		}
	}
	beats(true, 3)
	expect("while another node hears it", 0)
	beats(true)
	expect("after its silence", 10*step)
	beats(false)
	expect("after a time without a controller", 10*step)
	now += time.Hour
	beats(true)
	expect("after a pause", 19*step)
	beats(true, 3)
	expect("after its return", 0)
}
