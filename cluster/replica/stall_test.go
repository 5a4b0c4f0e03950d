package replica

import "testing"

// checksUntilStall counts the periodic checks until a node reports its disk as stalled. The disk never stores the
// first partition's entry. In each of the first busyChecks seconds, it stores an entry of the second partition.
func checksUntilStall(busyChecks int) int {
	d := newDirect(1, 2)
	r, stuck, busy := d.replicators[0], d.logs[0][0], d.logs[0][1]
	stuck.append(1)
	stuck.lost = 1
	for checks := 1; checks < 100; checks++ {
		if checks <= busyChecks {
			busy.append(1)
			r.wake(1)
		}
		for range ticksPerCheck {
			r.Tick(r.now + int64(TickInterval))
		}
		if r.Stalled() {
			return checks
		}
	}
	return 0
}

func TestDiskThatCompletesOtherWritesStallsLater(t *testing.T) {
	// The first check only finds the waiting entry.
	for _, c := range []struct{ busyChecks, want int }{{0, 3}, {1, 3}, {5, 7}, {100, 11}} {
		if got := checksUntilStall(c.busyChecks); got != c.want {
			t.Errorf("a disk that completes other writes for %d checks stalled at check %d, want %d", c.busyChecks, got, c.want)
		}
	}
}
