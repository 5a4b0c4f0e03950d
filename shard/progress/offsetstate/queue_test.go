package offsetstate

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

func queueEntry(group string, owner, time int64, ops ...window.Op) Entry {
	body, behind := window.Header{Owner: owner, Time: time}.Append(nil), int64(0)
	for i := range ops {
		body = ops[i].Append(body, behind)
		behind = ops[i].Next
	}
	return Entry{Kind: Queue, Group: group, Queue: body}
}

func drawOp(t *rapid.T) window.Op {
	base := rapid.Int64Range(0, 30).Draw(t, "base")
	op := window.Op{
		Kind: rapid.SampledFrom([]window.OpKind{window.Begin, window.Lease, window.Settle,
			window.Settle,
			window.Retry, window.MarkDeadLettering, window.MarkDead, window.AddLevel}).Draw(t, "op"),
		Level: rapid.SampledFrom([]uint8{0, 0, 1, 1, 2}).Draw(t, "level"),
		Base:  base, Next: base + rapid.Int64Range(1, 8).Draw(t, "records"),
	}
	switch op.Kind {
	case window.Begin, window.AddLevel:
		op.Next, op.Identity = op.Base, 7
	case window.Lease:
		op.Attempts = 1
	case window.Retry:
		op.Attempts, op.Time = 1, rapid.Int64Range(0, 2).Draw(t, "until")
	case window.MarkDeadLettering, window.MarkDead:
		op.Reason, op.Text = window.Nacked, rapid.StringN(0, 3, 6).Draw(t, "text")
	}
	return op
}

// After any sequence of queue ops, seeks and deletions, a replay from any snapshot produces the
// same table and windows.
func TestQueueTableModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		var log []Entry
		snapshot, windows, snapshotAt := table.AppendSnapshot(nil), table.AppendQueues(nil), 0
		frozen := table.FreezeQueues()
		t.Repeat(map[string]func(*rapid.T){
			"store": func(t *rapid.T) {
				group, owner := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group"),
					rapid.Int64Range(-1, 4).Draw(t, "owner")
				var e Entry
				switch rapid.IntRange(0, 12).Draw(t, "kind") {
				case 0:
					e = Entry{Kind: Seek, Group: group, Epoch: owner,
						Offset: rapid.Int64Range(0, 20).Draw(t, "offset")}
				case 1:
					e = Entry{Kind: Delete, Group: group}
				case 2:
					e = Entry{Kind: Commit, Group: group, Epoch: owner, Offset: 50}
				case 3:
					e = Entry{Kind: Own, Group: group, Epoch: owner}
				default:
					var ops []window.Op
					for range rapid.IntRange(1, 3).Draw(t, "ops") {
						ops = append(ops, drawOp(t))
					}
					e = queueEntry(group, owner, 5, ops...)
				}
				var parsed Entry
				if err := new(Table).Parse(e.Append(AppendHeader(nil)),
					func(p *Entry) error { parsed = *p; return nil }); err != nil {
					t.Fatal(err)
				}
				before, _ := table.Get(group)
				had := table.Window(group) != nil
				outcome := table.Apply(&parsed)
				after, _ := table.Get(group)
				if outcome == Unreadable || outcome == Stale && before != after {
					t.Fatalf("%v: %+v became %+v", outcome, before, after)
				}
				if had && (e.Kind == Commit || e.Kind == Own) && outcome != Stale {
					t.Fatalf("a queue group's offset was committed: %v", outcome)
				}
				if e.Kind == Queue && after.Owner != before.Owner {
					t.Fatalf("a queue entry makes %d the owner", after.Owner)
				}
				log = append(log, parsed)
			},
			"snapshot": func(*rapid.T) {
				snapshot, windows, snapshotAt = table.AppendSnapshot(nil), table.AppendQueues(nil),
					len(log)
				frozen = table.FreezeQueues()
			},
			"": func(t *rapid.T) {
				if string(frozen(nil)) != string(windows) {
					t.Fatal("the frozen windows differ from the snapshot of that time")
				}
				if err := table.CheckQueues(); err != nil {
					t.Fatal(err)
				}
				var again Table
				if err := again.Restore(snapshot); err != nil {
					t.Fatal(err)
				}
				if err := again.RestoreQueues(windows); err != nil {
					t.Fatal(err)
				}
				for i := range log[snapshotAt:] {
					again.Apply(&log[snapshotAt:][i])
				}
				for what, other := range map[string]*Table{"a start": &again} {
					if string(other.AppendSnapshot(nil)) != string(table.AppendSnapshot(nil)) ||
						string(other.AppendQueues(nil)) != string(table.AppendQueues(nil)) {
						t.Fatalf("%s comes to another table", what)
					}
					if other.Queues() != table.Queues() ||
						len(table.AppendQueues(nil)) > 6+table.QueueBytes() {
						t.Fatalf("%s: %d queues of %d, %d bytes of %d", what, other.Queues(),
							table.Queues(), len(table.AppendQueues(nil)), 6+table.QueueBytes())
					}
				}
				table.All(func(group string, s *State) {
					var lows []int64
					for _, w := range table.Windows(group) {
						lows = append(lows, w.Low())
					}
					if lows != nil && slices.Min(lows) != s.Offset {
						t.Fatalf("%s stands at %d, its windows begin at %d", group, s.Offset, lows)
					}
				})
			},
		})
	})
}

// Ops in flight during a seek have no effect on the new window, wherever they are in the log.
func TestSeekDiscardsOperationsInFlight(t *testing.T) {
	var table Table
	apply := func(want Outcome, e Entry) {
		t.Helper()
		if got := table.Apply(&e); got != want {
			t.Errorf("%+v: %v, want %v", e, got, want)
		}
	}
	settle := window.Op{Kind: window.Settle, Base: 0, Next: 9}
	apply(Stale, queueEntry("g", -1, 1, settle))
	apply(Done, queueEntry("g", 3, 1, window.Op{Kind: window.Begin, Base: 4, Next: 4}))
	apply(Done, queueEntry("g", -1, 2,
		window.Op{Kind: window.Lease, Base: 4, Next: 6, Attempts: 1}))
	apply(Done, Entry{Kind: Seek, Group: "g", Epoch: 5, Offset: 2})
	apply(Stale, queueEntry("g", -1, 3, settle))
	if s, _ := table.Get("g"); s.Offset != 2 || s.Owner != 5 || table.Window("g").Records() != 0 {
		t.Fatalf("%+v, %d records", s, table.Window("g").Records())
	}
	apply(Done, queueEntry("g", 5, 4, settle))
	if s, _ := table.Get("g"); s.Offset != 9 || s.Time != 4 {
		t.Fatalf("%+v", s)
	}
	apply(Done, Entry{Kind: Delete, Group: "g"})
	apply(Stale, queueEntry("g", 5, 4, settle))
	// A group whose offset was set before it started begins at that offset.
	apply(Done, Entry{Kind: Seek, Group: "g", Epoch: 7, Offset: 1})
	apply(Stale, queueEntry("g", 6, 4, window.Op{Kind: window.Begin, Base: 4, Next: 4}))
	apply(Done, queueEntry("g", 7, 4, window.Op{Kind: window.Begin, Base: 4, Next: 4}))
	if s, _ := table.Get("g"); s.Offset != 1 || table.Queues() != 1 {
		t.Fatalf("%+v", s)
	}
	apply(Unreadable, Entry{Kind: Queue, Group: "g", Queue: []byte{1}})
}

// The error text of dead records has one limit for all groups of a partition.
func TestErrorTextSharesOneLimitPerPartition(t *testing.T) {
	var table Table
	text := make([]byte, core.SettleReasonBytesMax)
	for g := range 4 {
		group := fmt.Sprint(g)
		e := queueEntry(group, -1, 1, window.Op{Kind: window.Begin})
		table.Apply(&e)
		e = queueEntry(group, -1, 1, window.Op{Kind: window.MarkDead, Next: 300,
			Reason: window.Rejected,
			Text:   string(text)})
		table.Apply(&e)
	}
	if n := table.textCapacity(); n != 0 {
		t.Errorf("there is room for %d bytes", n)
	}
	if n := len(table.AppendQueues(nil)); n > table.QueueBytes()+6 || n > core.QueueBytesMax {
		t.Errorf("a snapshot of %d bytes, %d are reckoned", n, table.QueueBytes())
	}
}

func FuzzRestoreQueues(f *testing.F) {
	var table Table
	e := queueEntry("g", -1, 1, window.Op{Kind: window.Begin},
		window.Op{Kind: window.MarkDead, Base: 1, Next: 3, Reason: window.Rejected})
	table.Apply(&e)
	state := table.AppendSnapshot(nil)
	f.Add(table.AppendQueues(nil))
	plan := queueEntry("g", -1, 1, window.ReplaceSpans(0, 4, 2, nil).OnceStored(1<<62, 9))
	table.Apply(&plan)
	f.Add(table.AppendQueues(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var table Table
		if err := table.Restore(state); err != nil {
			t.Fatal(err)
		}
		if err := table.RestoreQueues(b); err != nil {
			if table.Groups() != 0 || table.Queues() != 0 {
				t.Fatal("a table is left after a snapshot that was refused")
			}
			return
		}
		var again Table
		err := errors.Join(again.Restore(table.AppendSnapshot(nil)),
			again.RestoreQueues(table.AppendQueues(nil)))
		if err != nil || string(again.AppendQueues(nil)) != string(table.AppendQueues(nil)) {
			t.Fatalf("a restored copy is another table: %v", err)
		}
	})
}
