package schedule

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

type stepClock struct {
	core.Clock
	now int64
}

func (c *stepClock) Monotonic() int64 { return c.now }

func TestBusySchedulersShareOneSlice(t *testing.T) {
	clock, s := new(stepClock), &Shard{Shard: new(port.Shard)}
	s.Ports.Clock = clock
	var got []int
	for i := range 3 {
		busy := &task{shared: s}
		busy.step = func() {
			got = append(got, i)
			clock.now += int64(port.ForegroundSlice / 2)
			busy.wake()
		}
		busy.wake()
	}
	s.Run()
	s.Run()
	if want := []int{0, 1, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("two turns ran the schedulers %v, want %v", got, want)
	}
}
