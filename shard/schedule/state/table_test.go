package state

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func everyOp() (o Ops) {
	o.Block(1, Block{Offset: 10, Count: 3, Bytes: 30, Last: Position{5, 2}})
	o.Block(1, Block{Offset: 11, Count: 4, Bytes: 40, Last: Position{9, 1}})
	o.Consume(1, Location{11, 1})
	o.Sorted(Mark{20, End})
	o.Released(Mark{20, Position{6, 3}})
	o.Stage(Staged{Offset: 7, Partition: 1, Count: 2, Due: 5})
	o.Stage(Staged{Offset: 8, Count: 2, Due: 6})
	o.Delivered(7)
	o.Sequence(4)
	o.Cancel(proto.ScheduledMatch{Value: []byte("k")}, 21)
	o.Cancel(proto.ScheduledMatch{ByID: true, Value: []byte("i")}, 22)
	o.Forget(1)
	s := proto.RecurringSchedule{Name: "s", Cron: "@daily"}
	o.Set(s, false)
	o.Recur(&s, 60)
	return o
}

// stored is the encoding of everyOp. It never changes.
const stored = "010214063c0a0400010216085012020002021602000328feffffffffffffffff01000004280c0600" +
	"050e02040a00051000040c00060e00070800082a00026b082c0202690902000a6400000000000000" +
	"00000000000000000000017306406461696c79000000000000000000000000000000000000000000" +
	"0000000b00780273"

func TestAnIndexIsStoredInTheOutboxsOrder(t *testing.T) {
	index, later := Staged{Offset: 7, Partition: 1, Count: 2, Due: 5, Index: 9, LastDue: 6}, Staged{Offset: 8}
	var o Ops
	if o.Stage(index); hex.EncodeToString(o) != "0c0e02040a120c00" {
		t.Fatalf("an index is written as %x", o)
	}
	table, restored := Table{Outbox: []Staged{later}}, Table{}
	if table.Apply(o) != nil || restored.Apply(table.Snapshot(nil)) != nil || len(restored.Outbox) != 2 ||
		restored.Outbox[0] != index || restored.Outbox[1] != later {
		t.Errorf("got %+v, want the index and then the later batch", restored.Outbox)
	}
}

func TestStoredOpsAndTheirSnapshot(t *testing.T) {
	if got := hex.EncodeToString(everyOp()); got != stored {
		t.Fatalf("ops are written as %s", got)
	}
	var first Table
	if err := first.Apply(everyOp()); err != nil {
		t.Fatal(err)
	}
	for _, table := range []*Table{&first, restored(t, &first)} {
		count, size := table.InRuns()
		if count != 3 || size != 40 || table.Needed() != 8 || table.Sorted.Floor() != 20 ||
			table.Sequence != 4 || table.Schedule("s").Message.DueMs != 60 ||
			!table.Released.Has(Position{6, 3}) || table.Released.Has(Position{1, 20}) ||
			table.Cancels.Has(0, []byte("k"), nil) || !table.Cancels.Has(21, nil, []byte("i")) {
			t.Errorf("%+v", table)
		}
	}
}

func FuzzApply(f *testing.F) {
	f.Add([]byte(everyOp()))
	f.Fuzz(func(t *testing.T, ops []byte) {
		var table Table
		if table.Apply(ops) == nil && !bytes.Equal(table.Snapshot(nil),
			restored(t, &table).Snapshot(nil)) {
			t.Fatal("a snapshot does not restore its table")
		}
	})
}

func restored(t *testing.T, from *Table) *Table {
	var table Table
	if err := table.Apply(from.Snapshot(nil)); err != nil {
		t.Fatal(err)
	}
	return &table
}

func TestLanesSurviveASnapshot(t *testing.T) {
	want := Staged{Offset: 7, Partition: 1, Lane: LaneRecurring, Count: 2, Due: 5, Index: 9, LastDue: 6}
	var o Ops
	if o.Stage(want); string(o) != "\x0e\x0e\x02\x04\x0a\x12\x0c\x04\x00" {
		t.Errorf("the stored format has changed to %x", o)
	}
	var table, restored Table
	if table.Apply(o) != nil || restored.Apply(table.Snapshot(nil)) != nil || len(restored.Outbox) != 1 ||
		restored.Outbox[0] != want {
		t.Errorf("got %+v, want %+v", restored.Outbox, want)
	}
	if o.Stage(Staged{Lane: Lanes}); table.Apply(o) == nil {
		t.Error("an unknown lane was accepted")
	}
}
