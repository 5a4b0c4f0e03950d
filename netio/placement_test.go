package netio

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/wake"
)

// placeConnections opens connections of which every second one is busy, with the given number of
// ticks after each. It returns how many busy ones each loop has. Together, they would keep the loops
// 80% busy.
func placeConnections(reactors, connections, ticks int) []int {
	loops, busy := make([]*loop, reactors), make([]int, reactors)
	for i := range loops {
		loops[i] = &loop{}
	}
	perTick := int64(tickInterval) * 8 / 10 * int64(reactors) / int64(connections/2)
	for n := range connections {
		at := leastLoaded(loops)
		if at.connections.Add(1); n%2 == 0 {
			busy[slices.Index(loops, at)]++
		}
		for range ticks {
			for i, l := range loops {
				l.load.update(l.load.busy+int64(busy[i])*perTick, l.load.now+int64(tickInterval))
			}
		}
	}
	return busy
}

func TestBusyAndIdleConnectionsAreSpreadEvenly(t *testing.T) {
	for _, reactors := range []int{2, 3, 4, 9, 16} {
		for _, ticks := range []int{0, 1, 10} {
			busy := placeConnections(reactors, 64*reactors, ticks)
			if least, most := slices.Min(busy), slices.Max(busy); least*10 < most*8 {
				t.Errorf("%d ticks between connections: got %v busy ones, want them within 20%%",
					ticks, busy)
			}
		}
	}
}

func TestBusyReactorGetsFewerConnectionsForAWhile(t *testing.T) {
	loops := []*loop{{}, {}}
	tick := func(busy time.Duration) {
		l := &loops[0].load
		for range 10 {
			l.update(l.busy+int64(busy), l.now+int64(tickInterval))
		}
	}
	open := func() int64 {
		loops[0].connections.Store(0)
		loops[1].connections.Store(0)
		for range 100 {
			leastLoaded(loops).connections.Add(1)
		}
		return loops[0].connections.Load()
	}
	tick(tickInterval / 2)
	if n := open(); n == 0 || n > 15 {
		t.Errorf("a reactor that is half busy got %d of 100 connections, want a few", n)
	}
	tick(0)
	if n := open(); n != 50 {
		t.Errorf("a reactor that is idle again got %d of 100 connections, want half", n)
	}
}

func TestOnlyPinnedReactorsSpin(t *testing.T) {
	for mode, want := range map[core.OptimizeFor]time.Duration{
		core.OptimizeBalanced: spinAfterResponse, core.OptimizeLatency: wake.SpinForever,
		core.OptimizeCPU: 0,
	} {
		if shared := (&loop{cpu: 1, sharesCPU: true, optimizeFor: mode}); shared.spin() != 0 {
			t.Errorf("%v: a reactor that shares its CPU spins for %v", mode, shared.spin())
		}
		pinned, unpinned := &loop{cpu: 1, optimizeFor: mode}, &loop{cpu: -1, optimizeFor: mode}
		if pinned.spin() != want || unpinned.spin() != 0 {
			t.Errorf("mode %d: spins for %v if pinned and %v if not, want %v and 0", mode,
				pinned.spin(), unpinned.spin(), want)
		}
	}
}

func TestOptimizingForCPUDoesNotThrottleBulkTransfers(t *testing.T) {
	r, _, _ := testReactor(1)
	l := &loop{reactor: r, optimizeFor: core.OptimizeCPU}
	pauseAfter := func(bytes int) time.Duration {
		l.received(1, bytes)
		return l.gatherTimeLeft(time.Now())
	}
	if pause := pauseAfter(readBufferBytes); pause != 0 {
		t.Errorf("the loop pauses for %v after a full read, want no pause", pause)
	}
	l.tick(int64(tickInterval))
	if pause := pauseAfter(100); pause != 0 {
		t.Errorf("the loop pauses for %v between large reads, want no pause", pause)
	}
	l.tick(int64(tickInterval))
	if pause := pauseAfter(100); pause != gatherTime {
		t.Errorf("the loop pauses for %v after the transfer has ended, want %v", pause, gatherTime)
	}
	r.Stats.BytesSent += bulkBytes
	if pause := pauseAfter(100); pause != 0 {
		t.Errorf("the loop pauses for %v after a large response, want no pause", pause)
	}
}
