package intent_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// recorder is a host, a holder and a waiter that records its calls.
type recorder struct{ calls []string }

func (r *recorder) IntentHolder() port.IntentHolder { return r }
func (r *recorder) MayLackEntries() bool            { return false }
func (r *recorder) Committed()                      { r.calls = append(r.calls, "joined") }
func (r *recorder) Failed(err *proto.Error)         { r.calls = append(r.calls, "failed") }

func (r *recorder) EndIntent(id core.IntentID, commit bool) {
	r.calls = append(r.calls, fmt.Sprint("end ", id.Position, " ", commit))
}

func (r *recorder) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(r.calls, want) {
		t.Fatalf("the calls are %q, want %q", r.calls, want)
	}
	r.calls = nil
}

func newState(host intent.Host) *intent.State {
	return new(intent.Shard).New(&port.Partition{Shard: new(port.Shard)}, new(producer.Table), host)
}

func TestStagedOffsetsJoinAndDoNotBlockReaders(t *testing.T) {
	f := setUp(t)
	f.decide(mail.Decision{})
	f.automatic = false
	var r recorder
	intents := f.partition().Transactions.(port.Intents)
	staged := port.Intent{ID: core.IntentID{Producer: f.producer(1), Index: 2}, Kind: core.IntentOffset,
		Number: 4}
	intents.Open(staged)
	intents.Join(staged.ID, "billing", &r)
	f.plain()
	f.expectStable(1)
	if j := f.joins; len(j) != 1 || j[0].Kind != core.IntentOffset || j[0].Number != 4 || j[0].First != -1 {
		t.Fatalf("want one join for the offset, but got %+v", j)
	}
	r.expect(t)
	f.respondToJoins(mail.JoinGranted)
	r.expect(t, "joined")
	intents.Join(staged.ID, "other", &r)
	r.expect(t, "failed")
	f.decide(mail.Decision{Gap: true, Intents: []core.IntentID{staged.ID}})
	f.expectStable(1)
	intents.Join(staged.ID, "billing", &r)
	r.expect(t, "failed")
}

// storedState has an open run, a staged offset and an aborted range. It is from before gaps were stored.
const storedState = "010100000000000000000000000000000000" +
	"000000000000000b000000000000000a000000000000000a000000000000000c00000002" +
	"001000000000040300010000000200000000000000050000000b01ffffff" +
	"ff000000000000000b000000000000000c000000000000000a00000000" +
	"001000000000000300010000000200000000000000060000000102000000" +
	"07ffffffffffffffff0000000000000000000000000000000000000000" +
	"00000000000000000010000000000003000000000000000a000000000000000b"

func TestReplayAndStoredFormat(t *testing.T) {
	var r recorder
	s := newState(&r)
	producer := func(counter int64) core.Producer {
		return core.Producer{ID: core.TransactionalProducer(3, counter), Epoch: 1}
	}
	marker := func(m format.Marker) {
		if err := s.Replay(&format.FrameHeader{BaseOffset: 10}, m.Append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	marker(format.Marker{Stable: 10, GapStart: 10})
	var excerpt []byte
	for i := range int64(2) {
		batch := proto.Batch(proto.AppendEmptyBatch(nil, 10+i, 11+i, 2))
		batch.SetProducer(int64(producer(i).ID), 1, 0)
		excerpt = append(excerpt, batch...)
	}
	s.ReplayBatches(&format.FrameHeader{Flags: format.FrameTransactional, Term: 2, Index: 5}, excerpt)
	reserved := func(position uint32) core.IntentID {
		return core.IntentID{Producer: producer(0), Term: 2, Index: 6, Position: position}
	}
	s.Open(port.Intent{ID: reserved(0), Kind: core.IntentJobs, Number: -1})
	s.Open(port.Intent{ID: reserved(1), Kind: core.IntentOffset, Number: 7})
	marker(format.Marker{Stable: 11, GapStart: 10,
		Intents: []core.IntentID{reserved(0), reserved(9), {Producer: producer(0), Term: 2, Index: 5, Position: 10}},
		Aborted: []format.AbortedRange{{Producer: producer(0).ID, First: 10, Next: 11}}})
	r.expect(t, "end 0 false")
	// Today's format sets flagGaps. Before the aborted range, it adds both intents' sizes and the gap [10, 11).
	const gaps = "0000000000000001" + "0000000000000000" + "0001" + "000000000000000a000000000000000b0000000000000001"
	const abortedAt = len(storedState) - 64
	want := "0109" + storedState[4:abortedAt] + gaps + storedState[abortedAt:]
	if got := hex.EncodeToString(s.AppendState(nil)); got != want {
		t.Errorf("the state is stored as\n%s\nwant\n%s", got, want)
	}

	s = newState(&r)
	stored, _ := hex.DecodeString(storedState)
	if err := s.Restore(stored); err != nil || s.ReadLimit() != 11 || !s.Aborted().Hides(producer(0).ID, 10) {
		t.Fatalf("the restored state stops readers at %d, want 11: %v", s.ReadLimit(), err)
	}
	marker(format.Marker{Commit: true, Intents: []core.IntentID{reserved(0), reserved(1)}})
	r.expect(t, "end 1 true")
}

// storedGaps has an open run of 2 offsets, and a gap of 3 offsets in [4, 9).
const storedGaps = "010900000000000000000000000000000000" +
	"000000000000000b000000000000000a000000000000000a000000000000000d00000001" +
	"001000000000040300010000000200000000000000050000000b01ffffff" +
	"ff000000000000000b000000000000000d000000000000000a00000000" +
	"0000000000000002" + "0001000000000000000400000000000000090000000000000003" +
	"0000000000000000"

func TestStoredGaps(t *testing.T) {
	s := newState(new(recorder))
	stored, _ := hex.DecodeString(storedGaps)
	if err := s.Restore(stored); err != nil || !bytes.Equal(s.AppendState(nil), stored) {
		t.Fatalf("the state is stored again as %x: %v", s.AppendState(nil), err)
	}
	producer := core.Producer{ID: core.TransactionalProducer(3, 1), Epoch: 1}
	abort := format.Marker{Intents: []core.IntentID{{Producer: producer, Term: 2, Index: 5, Position: 11}}}
	if err := s.Replay(&format.FrameHeader{}, abort.Append(nil)); err != nil || s.GapOffsets(0, 13) != 5 {
		t.Errorf("after an abort, the gaps have %d offsets, want 5: %v", s.GapOffsets(0, 13), err)
	}
}

func FuzzRestore(f *testing.F) {
	stored, _ := hex.DecodeString(storedState)
	f.Add(stored)
	f.Add(stored[:60])
	withGaps, _ := hex.DecodeString(storedGaps)
	f.Add(withGaps)
	f.Fuzz(func(t *testing.T, state []byte) {
		first, second := newState(new(recorder)), newState(new(recorder))
		if first.Restore(state) != nil {
			return
		}
		if stored := first.AppendState(nil); len(stored) > 0 &&
			(second.Restore(stored) != nil || !bytes.Equal(second.AppendState(nil), stored)) {
			t.Errorf("state %x changes when it is stored and restored", stored)
		}
	})
}
