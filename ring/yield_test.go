package ring

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestWaitsEndBeforeTheRuntimeTakesTheP(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var y Yielder
	now := int64(0)
	for range 10_000 {
		now += random.Int64N(int64(12 * time.Millisecond))
		before := y.at
		wait := int64(y.BeforeWait(now))
		if wait < sleepMin || now+wait-y.at >= int64(10*time.Millisecond) {
			t.Fatalf("the loop may wait for %v when its time slice is %v old", time.Duration(wait), time.Duration(now-y.at))
		}
		if gap := time.Duration(y.at - before); gap != 0 && gap < 4*time.Millisecond {
			t.Fatalf("the loop yielded twice within %v", gap)
		}
	}
}

func TestLoopThatOnlyTicksReleasesItsPAtOnce(t *testing.T) {
	const tick = int64(100 * time.Millisecond)
	var y Yielder
	for now := tick; now <= 5*tick; now += tick {
		if wait := y.BeforeWait(now); wait != 0 {
			t.Fatalf("an idle loop keeps its P for %v", wait)
		}
	}
	if y.BeforeWait(5*tick+int64(time.Millisecond)) == 0 {
		t.Error("a loop that is active again still releases its P at once")
	}
}

func TestWaitStaysShortAfterTheClockIsSetBack(t *testing.T) {
	y := Yielder{at: int64(time.Hour)}
	if wait := y.BeforeWait(0); int64(wait) != TimeSlice {
		t.Errorf("the loop may wait for %v, want one time slice", wait)
	}
}
