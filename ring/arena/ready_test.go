package arena

import (
	"sync/atomic"
	"testing"
	"time"
)

// stallPrefaulter gives a small arena a prefaulter that works only when the returned function is called.
func stallPrefaulter(s *space) (catchUp func()) {
	p := &prefaulter{blocks: make(chan int32, len(s.blocks)), wanted: make([]atomic.Bool, len(s.blocks)),
		done: make(chan struct{})}
	close(p.done)
	s.prefaulter = p
	return func() {
		for len(p.blocks) > 0 {
			p.cancel(<-p.blocks)
		}
	}
}

func TestReadyMemorySurvivesIdlingButYieldsToTheLimit(t *testing.T) {
	l, limit := newLocal(t, 100*blockBytes), int64(100*blockBytes)
	stallPrefaulter(l.space)
	l.KeepReady(func() int64 { return 50 * blockBytes })
	l.Limit(func() int64 { return limit })
	for second := range int64(100) {
		l.Shrink((second + 1) * 1e9)
		if l.Trim(limit); l.Gauges().ResidentBytes != 50*blockBytes {
			t.Fatalf("after %d seconds: %+v", second, l.Gauges())
		}
	}
	limit = 40 * blockBytes
	if l.Shrink(200e9); l.Gauges().ResidentBytes != limit || l.space.prefaulter.waiting.Load() != 40 {
		t.Errorf("with a limit of 40 blocks, %d are queued: %+v", l.space.prefaulter.waiting.Load(), l.Gauges())
	}
}

func TestOnlyBlocksThatAreNotReadyReportPageFaults(t *testing.T) {
	l, faults := newLocal(t, 8*blockBytes), 0
	catchUp := stallPrefaulter(l.space)
	l.KeepReady(func() int64 { return 2 * blockBytes })
	l.ReportFaults(func(time.Duration) { faults++ })
	l.Shrink(1e9)
	catchUp()
	for used, want := range []int{0, 0, 1, 2} {
		defer l.Get(blockBytes).Release()
		if faults != want {
			t.Errorf("%d blocks cause %d faults, want %d", used+1, faults, want)
		}
	}
}

func TestCachedBatchesAreEvictedUntilPrefaultingCatchesUp(t *testing.T) {
	a, err := New(100 * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	catchUp, share := stallPrefaulter(a.space), a.Divide(1, 0, 1)[0]
	a.KeepReady(func() int64 { return 0 })
	for held := blockBytes; held <= 2*coldCacheBytes; held += blockBytes {
		defer share.Get(blockBytes).Release()
		if excess := share.Excess(); (excess > 0) != (held > coldCacheBytes) {
			t.Errorf("with %d bytes, the excess is %d", held, excess)
		}
	}
	if catchUp(); share.Excess() != 0 {
		t.Errorf("with prefaulted blocks, the excess is %d", share.Excess())
	}
}
