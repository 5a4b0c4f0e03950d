package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core/memory"
)

// distantLinks delays a follower's responses and acks by a round trip.
type distantLinks struct {
	Links
	cluster   *stored
	roundTrip time.Duration
	due       []int64
	held      []func()
}

func (l *distantLinks) hold(send func()) {
	l.due, l.held = append(l.due, l.cluster.now+int64(l.roundTrip)), append(l.held, send)
}

func (l *distantLinks) Respond(to link.Address, kind link.MessageKind, body []byte) bool {
	body = slices.Clone(body)
	l.hold(func() { l.Links.Respond(to, kind, body) })
	return true
}

func (l *distantLinks) Ack(d *Delivery) {
	delivery := *d
	l.hold(func() { l.Links.Ack(&delivery) })
}

func (l *distantLinks) release() {
	for ; len(l.due) > 0 && l.due[0] <= l.cluster.now; l.due, l.held = l.due[1:], l.held[1:] {
		l.held[0]()
	}
}

// newLongLog returns a leader with segments of 16 MiB. A learner needs a copy if it is trimmed.
func newLongLog(t *testing.T, records int, trimmed bool) *stored {
	s := newStoredWith(t, Voters{1}, 16<<20)
	if trimmed {
		s.produce(85)
		s.must(s.nodes[0].store.Trim(s.nodes[0].log, 85))
	}
	s.produce(records)
	return s
}

// fillRate returns the bytes per simulated second that a learner stores once the first ones have arrived.
func fillRate(t *testing.T, roundTrip time.Duration, trimmed bool) float64 {
	s := newLongLog(t, 300, trimmed)
	learner := s.nodes[1]
	links := &distantLinks{Links: s.links[1], cluster: s, roundTrip: roundTrip}
	learner.replicator.ports.Links, s.step = links, 1e6
	s.planLearner()
	reach := func(bytes int64) int64 {
		s.until("the learner's progress", func() bool {
			links.release()
			return int64(learner.store.Stats().CopiedBytes)+int64(learner.log.EndOffset())*200<<10 >= bytes
		})
		return s.now
	}
	began := reach(1 << 20)
	rate := (48 << 20) / time.Duration(reach(49<<20)-began).Seconds()
	s.until("the rest", func() bool { links.release(); return s.same() })
	if copied := learner.store.Stats().Copies > 0; copied != trimmed {
		t.Fatalf("the learner has copied the log: %v, want %v", copied, trimmed)
	}
	return rate
}

func TestCopyIsAsFastAsCatchUpOverALongLink(t *testing.T) {
	if testing.Short() {
		t.Skip("it moves 240 MiB, so make test-long runs it")
	}
	for _, roundTrip := range []time.Duration{30 * time.Millisecond, 120 * time.Millisecond} {
		catchUp, copied := fillRate(t, roundTrip, false), fillRate(t, roundTrip, true)
		if t.Logf("%v: catch-up %.0f MB/s, copy %.0f MB/s", roundTrip, catchUp/1e6, copied/1e6); copied < 0.8*catchUp {
			t.Error("a copy must reach 80% of the rate of catch-up")
		}
	}
}

// lossyLinks counts a leader's pieces, and drops one of them.
type lossyLinks struct {
	Links
	pieces, drop, largest int
}

func (l *lossyLinks) Send(to link.Address, kind link.MessageKind, body []byte) bool {
	if kind == messagePiece {
		l.largest = max(l.largest, len(body))
		if l.pieces++; l.pieces == l.drop {
			return true
		}
	}
	return l.Links.Send(to, kind, body)
}

func TestCopyContinuesAfterALostPiece(t *testing.T) {
	s := newLongLog(t, 70, true)
	links := &lossyLinks{Links: s.links[0], drop: 2}
	s.replicators[0].ports.Links = links
	s.planLearner()
	if s.pass(pieceTimeout / 2); links.pieces != 1+copiesMax {
		t.Errorf("the leader has sent %d pieces before the retry, want %d", links.pieces, 1+copiesMax)
	}
	s.until("the copy", s.same)
}

func TestCopySendsNothingAheadIfEitherSideLacksMemory(t *testing.T) {
	for short := range 2 {
		s := newLongLog(t, 70, true)
		pool := memory.NewPool(memory.Plan{})
		budget := pool.Budget(memory.ReplicaCopies)
		links := &lossyLinks{Links: s.links[0], drop: 1}
		s.replicators[0].ports.Links, s.replicators[short].ports.CopyMemory = links, &budget
		s.planLearner()
		if s.pass(pieceTimeout / 2); links.pieces != 1 {
			t.Errorf("node %d is short: the leader has sent %d pieces before the retry, want 1", short, links.pieces)
		}
		if s.until("the copy", s.same); short == 0 && links.largest > 2*smallPieceBytes {
			t.Errorf("a leader without memory has sent a piece of %d bytes", links.largest)
		}
		if s.pass(pieceTimeout); pool.Free() != 0 {
			t.Errorf("node %d still has %d bytes after the copy", short, -pool.Free())
		}
	}
}
