package offsetstate

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

func inTransaction(e Entry, index core.Index) *Entry {
	e.Intent = core.IntentID{Producer: core.Producer{ID: core.TransactionalProducerMin, Epoch: 3},
		Term: 2, Index: index}
	e.Number = -1
	return &e
}

func queueOp(op window.Op) Entry {
	return Entry{Kind: Queue, Group: "q", LastEpoch: -1,
		Queue: op.Append(window.Header{Owner: -1, Time: 1}.Append(nil), 0)}
}

var (
	stagedSeek = inTransaction(Entry{Kind: Seek, Group: "g", Epoch: 7, Offset: 9, LastEpoch: 1,
		Time: 5, Metadata: "m"}, 10)
	reservedJobs = inTransaction(queueOp(window.Op{Kind: window.Reserve, Base: 0, Next: 2, Attempts: 1}), 11)
)

// tableWithIntents has a staged offset for group g, and two reserved jobs for group q.
func tableWithIntents(t testing.TB) *Table {
	table := new(Table)
	for _, e := range []*Entry{new(queueOp(window.Op{Kind: window.Begin})), stagedSeek, reservedJobs} {
		if outcome := table.Apply(e); outcome != Done {
			t.Fatalf("applying %+v: outcome %d", e, outcome)
		}
	}
	return table
}

func TestIntentFormats(t *testing.T) {
	const (
		seek = "060167" + "2c" + "0010000000000000" + "0003" + "ffffffff" + "03" +
			"0000000000000007" + "0000000000000009" + "00000001" + "0000000000000005" + "6d"
		reserve = "060171" + "15" + "0010000000000000" + "0003" + "ffffffff" + "05" + "0102" + "0c000201"
		none    = "ffffffffffffffff"
	)
	table := tableWithIntents(t)
	for name, c := range map[string]struct {
		got  []byte
		want string
	}{
		"staged offset": {stagedSeek.Append(nil), seek},
		"held jobs":     {reservedJobs.Append(nil), reserve},
		"snapshot": {table.AppendSnapshot(nil), "0002" + "00000002" +
			"000167" + none + none + "ffffffff" + "0000000000000000" + "0000" +
			"000171" + none + "0000000000000000" + "ffffffff" + "0000000000000001" + "0000" +
			"00000002" + "000000000000000a" + "00000000" + seek +
			"00000002" + "000000000000000b" + "00000000" + reserve},
		"window": {table.Window("q").AppendSnapshot(nil), "00" + "0000000000000000" + "0002" + "020501"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestIntentsSurviveASnapshot(t *testing.T) {
	for _, commit := range []bool{false, true} {
		table, restored := tableWithIntents(t), new(Table)
		if err := restored.Restore(table.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
		if err := restored.RestoreQueues(table.AppendQueues(nil)); err != nil {
			t.Fatal(err)
		}
		for _, table := range []*Table{table, restored} {
			for _, e := range []*Entry{stagedSeek, reservedJobs} {
				before := table.Bytes()
				if in, applied := table.EndIntent(e.Intent, commit); in == nil || applied != commit {
					t.Fatalf("ending %+v returned %+v and %t", e, in, applied)
				}
				if size := len(table.AppendSnapshot(nil)) - 6; table.Bytes() != size || size > before {
					t.Fatalf("the table counts %d bytes, and %d before the marker, but has %d",
						table.Bytes(), before, size)
				}
			}
		}
		state := restored.AppendQueues(restored.AppendSnapshot(nil))
		if !bytes.Equal(state, table.AppendQueues(table.AppendSnapshot(nil))) || state[1] != snapshotVersion {
			t.Errorf("got %x, want the original's state in the format without intents", state)
		}
		g, known := restored.Get("g")
		q, _ := restored.Get("q")
		if known != commit || (g.Offset == 9) != commit || (q.Offset == 2) != commit {
			t.Errorf("commit %t: the groups are at %+v and %+v", commit, g, q)
		}
	}
}

func TestMarkerOrderDoesNotMatter(t *testing.T) {
	for name, pair := range map[string][2]Entry{
		"seeks":        {{Kind: Seek, Epoch: 2, Offset: 9}, {Kind: Seek, Epoch: 3, Offset: 4}},
		"commits":      {{Kind: Commit, Epoch: 1, Offset: 2}, {Kind: Commit, Epoch: 1, Offset: 4}},
		"equal offset": {{Kind: Commit, Epoch: 1, Offset: 4}, {Kind: Commit, Epoch: 1, Offset: 4}},
	} {
		for _, order := range [][]core.Index{{0, 1}, {1, 0}} {
			var table Table
			table.Apply(&Entry{Kind: Own, Epoch: 1})
			pair[1].Metadata = "later"
			table.Apply(inTransaction(pair[0], 0))
			table.Apply(inTransaction(pair[1], 1))
			for _, index := range order {
				table.EndIntent(inTransaction(Entry{}, index).Intent, true)
			}
			if s, _ := table.Get(""); s.Offset != 4 || s.Metadata != "later" {
				t.Errorf("%s in order %v: got %+v, want the later one", name, order, s)
			}
		}
	}
}

func TestDeleteDiscardsIntents(t *testing.T) {
	table := tableWithIntents(t)
	for _, e := range []*Entry{stagedSeek, reservedJobs} {
		table.Apply(&Entry{Kind: Delete, Group: e.Group})
		if in, _ := table.EndIntent(e.Intent, true); in != nil {
			t.Errorf("the marker found %+v", in)
		}
	}
	if table.Groups() != 0 || table.Bytes() != 0 {
		t.Errorf("%d groups and %d bytes are left", table.Groups(), table.Bytes())
	}
}

func FuzzIntents(f *testing.F) {
	f.Add(tableWithIntents(f).AppendSnapshot(nil))
	f.Add(reservedJobs.Append(stagedSeek.Append(AppendHeader(nil))))
	f.Fuzz(func(t *testing.T, b []byte) {
		table := new(Table)
		if table.Restore(b) != nil {
			table = tableWithIntents(t)
			_ = table.Parse(b, func(e *Entry) error { table.Apply(e); return nil })
		}
		for _, group := range table.names() {
			for i, in := range slices.Clone(table.Intents(group)) {
				table.EndIntent(in.Intent, i%2 == 0)
			}
		}
		if size := len(table.AppendSnapshot(nil)) - 6; len(table.intents) > 0 || table.Bytes() != size {
			t.Fatalf("%d intents are left, and the table counts %d of %d bytes", len(table.intents),
				table.Bytes(), size)
		}
	})
}
