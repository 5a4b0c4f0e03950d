package netio

import (
	"testing"
)

// slowTicker is a protocol whose Tick takes a whole slice.
type slowTicker struct {
	echoSession
	clock *testClock
	ticks int
}

func (s *slowTicker) Open(*Conn) Session { return s }
func (s *slowTicker) Tick()              { s.ticks, s.clock.now = s.ticks+1, s.clock.now+tickSlice }

type kickFlag bool

func (k *kickFlag) Kick() { *k = true }

func TestDeadlinesAreCheckedInSlices(t *testing.T) {
	r, clock, links := testReactor(1)
	var kicked kickFlag
	links[0].Reactor = &kicked
	sessions := make([]slowTicker, 3*ticksPerTimeCheck+1)
	for i := range sessions {
		sessions[i].clock = clock
		r.Open(&testSocket{}, &sessions[i], Address{})
	}
	turns := 1
	for r.Tick(); kicked; turns++ {
		kicked = false
		r.Turn()
	}
	for i, s := range sessions {
		if s.ticks != 1 || turns != 4 {
			t.Fatalf("connection %d was checked %d times in %d turns, want once in 4", i, s.ticks, turns)
		}
	}
}
