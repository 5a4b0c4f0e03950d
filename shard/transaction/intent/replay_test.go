package intent_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Compaction drops commit markers, so a replay may see only a later marker's stable offset.
func TestReplayEndsRunsBelowTheStableOffset(t *testing.T) {
	producer := core.TransactionalProducer(3, 1)
	for _, c := range []struct {
		name          string
		doubt         bool
		stable, limit core.Offset
	}{
		{name: "the run is decided", stable: 12, limit: 12},
		{name: "the run is open", stable: 10, limit: 10},
		{name: "the second batch is in a later transaction", stable: 11, limit: 11},
		{name: "an abort marker may be lost", doubt: true, stable: 12, limit: 10},
	} {
		s := newState(new(recorder))
		marker := func(stable core.Offset) {
			m := format.Marker{Commit: true, Stable: stable, GapStart: stable}
			if err := s.Replay(&format.FrameHeader{}, m.Append(nil)); err != nil {
				t.Fatal(err)
			}
		}
		marker(0)
		for i, id := range []core.ProducerID{producer, producer, producer + 1} {
			batch := proto.Batch(proto.AppendEmptyBatch(nil, int64(10+i), int64(11+i), 2))
			batch.SetProducer(int64(id), 1, 0)
			s.ReplayBatches(&format.FrameHeader{Flags: format.FrameTransactional, Term: 2,
				Index: core.Index(5 + 2*i)}, batch)
			s.ReplayGap(&format.FrameHeader{Index: core.Index(7 + 2*i)})
		}
		if c.doubt {
			s.Doubt(7)
		}
		if marker(c.stable); s.ReadLimit() != c.limit || s.Recovered(false) != c.doubt {
			t.Errorf("%s: readers stop at %d, want %d; an outcome is lost: %t", c.name, s.ReadLimit(), c.limit,
				s.Recovered(false))
		}
	}
}

// A leader that has lost a run's batches writes markers whose stable offset passes that run.
func TestAnIntactReplicaDoesNotCommitARunThatItsLeaderLost(t *testing.T) {
	s := newState(new(recorder))
	id := core.IntentID{Producer: core.Producer{ID: core.TransactionalProducer(3, 1)}, Term: 2, Index: 5,
		Position: 10}
	replay := func(m format.Marker) {
		m.Stable, m.GapStart = 11, 11
		if err := s.Replay(&format.FrameHeader{BaseOffset: 11}, m.Append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	batch := proto.Batch(proto.AppendEmptyBatch(nil, 10, 11, 2))
	batch.SetProducer(int64(id.Producer.ID), 0, 0)
	s.Activate(10)
	s.ReplayBatches(&format.FrameHeader{Flags: format.FrameTransactional, Term: id.Term, Index: id.Index}, batch)
	if replay(format.Marker{Commit: true}); s.ReadLimit() != 10 {
		t.Errorf("readers stop at %d, although the run at offset 10 is open", s.ReadLimit())
	}
	if s.Recovered(false) {
		t.Error("the intact replica asks to be repaired")
	}
	if replay(format.Marker{Intents: []core.IntentID{id}}); !s.Aborted().Hides(id.Producer.ID, 10) {
		t.Error("the run is visible after its abort")
	}
}
