package netio

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// testParts is a fake Parts whose capacity field limits how many parts it can send. Part 1 fails
// before it is sent.
type testParts struct {
	capacity int
	inFlight []int
	results  map[int][]*proto.Error
}

func (p *testParts) SendPart(part int) (bool, *proto.Error) {
	if part == 1 {
		return false, ErrOverloaded
	}
	if p.capacity == 0 {
		return false, nil
	}
	p.capacity--
	p.inFlight = append(p.inFlight, part)
	return true, nil
}

func (p *testParts) PartDone(part int, _ *mail.Response, e *proto.Error) {
	p.results[part] = append(p.results[part], e)
}

func TestScatter(t *testing.T) {
	const count = 3 * ScatterInFlightMax
	p := &testParts{results: map[int][]*proto.Error{}}
	s := NewScatter(count, p)
	advance := func(capacity int, want ScatterState, wantInFlight int) {
		t.Helper()
		p.capacity = capacity
		if got := s.Advance(); got != want || s.InFlight() != wantInFlight {
			t.Fatalf("state %d with %d parts in flight, want state %d with %d", got, s.InFlight(),
				want, wantInFlight)
		}
	}
	advance(0, ScatterBlocked, 0)
	advance(2, ScatterWaiting, 2)
	advance(count, ScatterWaiting, ScatterInFlightMax)
	for len(p.inFlight) > 0 {
		last := len(p.inFlight) - 1 // responses need not arrive in order
		part, a := p.inFlight[last], new(mail.Response)
		p.inFlight = p.inFlight[:last]
		if part == 2 {
			a.Err = ErrOverloaded
		}
		s.Receive(part, a)
		if done := s.Advance() == ScatterDone; done != (len(p.inFlight) == 0) {
			t.Fatalf("done is %t with %d parts in flight", done, len(p.inFlight))
		}
	}
	for part := range count {
		fails := part == 1 || part == 2
		if got := p.results[part]; len(got) != 1 || (got[0] != nil) != fails {
			t.Errorf("part %d has the results %v, want one result (an error: %t)", part, got, fails)
		}
	}
}
