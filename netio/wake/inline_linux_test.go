//go:build !poll_opt

package wake

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLoopWaitsForAnInlineTurn(t *testing.T) {
	var duringTurn atomic.Pointer[func()]
	l := startLoop(t, 0, func(*testLoop) {
		if f := duringTurn.Swap(nil); f != nil {
			(*f)()
		}
	})
	l.Kick()
	waitFor(t, "the loop to sleep", func() bool { return l.loan.Load() == loanOffered })
	duringTurn.Store(new(func() {
		if l.TurnInline() {
			t.Error("a second inline turn ran during the first")
		}
		l.send(t)
		waitFor(t, "the loop to wake up", func() bool { return l.loan.Load() == loanRecalled })
		if l.received.Load() > 0 {
			t.Error("the loop handled an event during an inline turn")
		}
	}))
	if !l.TurnInline() || l.Writes() != 1 {
		t.Fatal("a sleeping loop's turn did not run without a kick")
	}
	waitFor(t, "the event", func() bool { return l.received.Load() == 1 })
}

func TestInlineTurnsNeitherOverlapNorLoseWork(t *testing.T) {
	for _, gather := range []time.Duration{0, time.Millisecond} {
		var published, seen, running atomic.Int64
		l := startLoop(t, 0, func(*testLoop) {
			if running.Add(1) > 1 {
				t.Error("two turns ran at once")
			}
			seen.Store(published.Load())
			runtime.Gosched()
			running.Add(-1)
		})
		l.gather.Store(int64(gather))
		var senders sync.WaitGroup
		for range 3 {
			senders.Go(func() {
				for i := range 300 {
					if i%3 == 0 {
						l.send(t)
					}
					n := published.Add(1)
					if !l.TurnInline() {
						l.Kick()
					}
					waitFor(t, "a turn", func() bool { return seen.Load() >= n })
				}
			})
		}
		senders.Wait()
	}
}
