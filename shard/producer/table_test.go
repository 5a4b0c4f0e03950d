package producer

import (
	"bytes"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

func TestProducerVerdicts(t *testing.T) {
	var table Table
	offset := core.Offset(0)
	add := func(b port.BatchHeader) {
		table.Append(b, offset, 1)
		offset += core.Offset(b.Span)
	}
	for i := range int32(6) { // sequences 0, 10, ... 50; the first is forgotten
		add(produced(1, 2, i*10, 10))
	}
	for _, c := range []struct {
		name    string
		batch   port.BatchHeader
		verdict Verdict
		code    proto.Code
		offset  core.Offset
	}{
		{"next", produced(1, 2, 60, 3), Accept, 0, 0},
		{"newest again", produced(1, 2, 50, 10), Duplicate, 0, 50},
		{"oldest remembered", produced(1, 2, 10, 10), Duplicate, 0, 10},
		{"forgotten", produced(1, 2, 0, 10), Reject, proto.CodeDuplicateSequence, 0},
		{"another length", produced(1, 2, 50, 9), Reject, proto.CodeDuplicateSequence, 0},
		{"gap", produced(1, 2, 61, 1), Reject, proto.CodeOutOfOrderSequence, 0},
		{"old epoch", produced(1, 1, 60, 1), Reject, proto.CodeInvalidProducerEpoch, 0},
		{"new epoch", produced(1, 3, 0, 1), Accept, 0, 0},
		{"new epoch, not from 0", produced(1, 3, 60, 1), Reject,
			proto.CodeOutOfOrderSequence, 0},
		{"new producer", produced(2, 0, 0, 1), Accept, 0, 0},
		{"unknown producer", produced(2, 0, 60, 1), Reject, proto.CodeUnknownProducer, 0},
	} {
		verdict, at, err := table.Check(c.batch, false)
		if verdict != c.verdict || at != c.offset || (err == nil) != (c.code == 0) ||
			err != nil && err.Code != c.code {
			t.Errorf("%s: %d at %d, %v", c.name, verdict, at, err)
		}
	}
}

func TestSequenceWraps(t *testing.T) {
	const last = 1<<31 - 1
	var table Table
	table.Append(produced(1, 0, last-1, 1), 100, 1)
	table.Append(produced(1, 0, last, 5), 101, 1) // last, then 0 to 3
	for _, c := range []struct {
		sequence int32
		span     int32
		verdict  Verdict
	}{{4, 1, Accept}, {last, 5, Duplicate}, {5, 1, Reject},
		{3, 1, Reject}} {
		if verdict, _, _ := table.Check(produced(1, 0, c.sequence, c.span),
			false); verdict != c.verdict {
			t.Errorf("sequence %d: %d", c.sequence, verdict)
		}
	}
}

func TestProducersAreBounded(t *testing.T) {
	table := Table{expiry: 100}
	for i := range core.ProducersPerPartitionMax + 10 {
		table.Append(produced(core.ProducerID(i), 0, 0, 1), core.Offset(i), 1)
	}
	if len(table.byID) != core.ProducersPerPartitionMax || table.byID[9] != nil ||
		table.byID[10] == nil {
		t.Errorf("%d producers, the longest silent must go first", len(table.byID))
	}
	table.Append(produced(10, 0, 1, 1), 1, 50)             // still active
	table.Append(produced(1_000_000, 0, 0, 1), 1, 101+1-1) // 101: no producer has expired yet
	if len(table.byID) != core.ProducersPerPartitionMax {
		t.Errorf("%d producers", len(table.byID))
	}
	table.Append(produced(1_000_001, 0, 0, 1), 1, 102)
	if len(table.byID) != 3 || table.byID[10] == nil {
		t.Errorf("%d producers after the others expired", len(table.byID))
	}
}

// Neither a one-year clock jump in either direction nor a year without writes expires a producer. A
// producer expires if it is idle while others send.
func TestClockJumpForgetsNoProducer(t *testing.T) {
	const day = 24 * int64(time.Hour)
	for _, jump := range []int64{365 * day, -365 * day} {
		table := Table{expiry: 7 * day}
		now := 1000 * day
		table.Append(produced(1, 0, 0, 1), 0, now)
		table.Append(produced(1, 0, 1, 1), 1, now)
		now += jump
		for i := range core.ProducerID(3) {
			table.Append(produced(10+i, 0, 0, 1), core.Offset(2+i), now)
		}
		if verdict, at, _ := table.Check(produced(1, 0, 0, 1),
			false); verdict != Duplicate ||
			at != 0 {
			t.Errorf("after a jump of %d days a retry is no duplicate: %d", jump/day, verdict)
		}
		for i := range core.ProducerID(8 * 48) {
			now += int64(time.Hour) / 2
			table.Append(produced(100+i, 0, 0, 1), 10+core.Offset(i), now)
		}
		if table.byID[1] != nil {
			t.Error("a producer that was silent for eight days beside others is remembered")
		}
	}
}

// The table is checked against a map of all appends: accepted batches are new and in order, and
// duplicates have the original's offset.
func TestProducerTableModel(t *testing.T) {
	type key struct {
		id       core.ProducerID
		epoch    int16
		sequence int32
	}
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		stored := map[key]producerBatch{}
		next := map[core.ProducerID]key{} // the only batch that may be appended in this epoch
		offset, now := core.Offset(0), int64(0)
		for range rapid.IntRange(1, 60).Draw(t, "batches") {
			id := core.ProducerID(rapid.Int64Range(0, 2).Draw(t, "id"))
			b := produced(id, rapid.Int16Range(0, 2).Draw(t, "epoch"),
				rapid.Int32Range(0, 30).Draw(t, "sequence"), rapid.Int32Range(1, 4).Draw(t, "span"))
			expected, known := next[id]
			if known && rapid.Bool().Draw(t, "continue") {
				b.Epoch, b.Sequence = expected.epoch, expected.sequence
			}
			k := key{b.Producer, b.Epoch, b.Sequence}
			verdict, at, err := table.Check(b, false)
			switch verdict {
			case Accept:
				fresh := b.Sequence == 0 && (!known || b.Epoch > expected.epoch)
				if !fresh && (!known || k != expected) {
					t.Fatalf("accepted %+v, expected %+v", b, expected)
				}
				now++
				table.Append(b, offset, now)
				stored[k] = producerBatch{b.Sequence, b.Span, offset}
				next[id] = key{id, b.Epoch, proto.SequenceAdd(b.Sequence, b.Span)}
				offset += core.Offset(b.Span)
			case Duplicate:
				if was, ok := stored[k]; !ok || was.offset != at || was.span != b.Span {
					t.Fatalf("called %+v a duplicate at %d, stored %+v", b, at, was)
				}
			case Reject:
				if err == nil {
					t.Fatal("refused without an error")
				}
				if known && k == expected {
					t.Fatalf("refused the next batch %+v: %v", b, err)
				}
			}
			if rapid.IntRange(0, 5).Draw(t, "restart") == 0 {
				state := table.AppendState(nil)
				var restored Table
				if err := restored.Restore(state); err != nil ||
					!bytes.Equal(state, restored.AppendState(nil)) {
					t.Fatalf("restored differently: %v", err)
				}
				table = restored
			}
		}
	})
}

func FuzzProducerState(f *testing.F) {
	var table Table
	table.Append(produced(1, 0, 0, 3), 0, 1)
	table.Append(produced(7, 2, 0, 3), 3, 2)
	f.Add(table.AppendState(nil))
	table.addOverflowed(&producer{id: 9, count: 2})
	table.addOverflowed(&producer{id: core.DeadLetterProducerMin, count: 1})
	f.Add(table.AppendState(nil))
	f.Fuzz(func(t *testing.T, state []byte) {
		var table Table
		if err := table.Restore(state); err != nil {
			if len(table.byID) != 0 {
				t.Fatal("a refused state left something")
			}
			return
		}
		if len(state) > 0 && len(table.byID) > 0 && !bytes.Equal(state, table.AppendState(nil)) {
			t.Fatal("restored differently")
		}
	})
}

// A Kafka client may continue its sequence after the partition has forgotten it. From then on, its
// sequence is checked as usual.
func TestForgottenProducersMayContinueTheirSequence(t *testing.T) {
	table := Table{expiry: int64(time.Hour)}
	batch := produced(7, 0, 41, 1)
	if verdict, _, _ := table.Check(batch, false); verdict != Reject {
		t.Error("a native client is not told that it was forgotten")
	}
	if verdict, _, err := table.Check(batch, true); verdict != Accept {
		t.Fatal(err)
	}
	table.Append(batch, 100, 1)
	if verdict, at, _ := table.Check(batch, true); verdict != Duplicate || at != 100 {
		t.Errorf("the same batch again: %v at %d", verdict, at)
	}
	if verdict, _, _ := table.Check(produced(7, 0, 50, 1), true); verdict != Reject {
		t.Error("a gap in the sequence is accepted")
	}
}

// Clients report DUPLICATE_SEQUENCE as success, so it must never describe an unstored batch.
func TestUnstoredBatchIsNotADuplicate(t *testing.T) {
	var table Table
	table.Append(produced(1, 0, 1, 1), 0, 1) // a Kafka producer whose first batch was rejected
	table.Append(produced(2, 0, 0, 10), 1, 1)
	for _, c := range []struct {
		name        string
		batch       port.BatchHeader
		anySequence bool
	}{
		{"before the first stored batch", produced(1, 0, 0, 1), true},
		{"partly stored", produced(2, 0, 5, 10), false},
	} {
		verdict, _, err := table.Check(c.batch, c.anySequence)
		if verdict != Reject || err.Code != proto.CodeOutOfOrderSequence {
			t.Errorf("%s: verdict %d, %v; want OUT_OF_ORDER_SEQUENCE", c.name, verdict, err)
		}
	}
	if verdict, _, _ := table.Check(produced(1, 0, 1, 1), true); verdict != Duplicate {
		t.Errorf("a stored batch has verdict %d, want a duplicate", verdict)
	}
}

func produced(id core.ProducerID, epoch int16, sequence, span int32) port.BatchHeader {
	return port.BatchHeader{Producer: id, Epoch: epoch, Sequence: sequence, Span: span}
}
