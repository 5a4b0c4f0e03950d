package offsetstate

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

func TestAPlannedRequeueWaitsForItsBatchInEveryCopy(t *testing.T) {
	const producer, sequence = 1 << 62, 9
	before := window.ArchiveSpans{{From: 0, To: 4, Jobs: 4, Base: 0, Next: 4}}
	after := window.ArchiveSpans{{From: 2, To: 4, Jobs: 2, Base: 0, Next: 4}}
	for name, c := range map[string]struct {
		between []Entry
		want    window.ArchiveSpans
	}{
		"nothing":   {nil, after},
		"an ack":    {[]Entry{queueEntry("g", -1, 5, window.Op{Kind: window.Settle, Base: 4, Next: 5})}, after},
		"new spans": {[]Entry{queueEntry("g", -1, 5, window.ReplaceSpans(0, 4, 0, before))}, before},
		"a reset":   {[]Entry{{Kind: Seek, Group: "g", Epoch: 1}}, nil},
		"a deletion": {[]Entry{{Kind: Delete, Group: "g"},
			queueEntry("g", -1, 5, window.Op{Kind: window.Begin})}, nil},
	} {
		var table, restored, cloned, source, moved Table
		for _, e := range append([]Entry{
			queueEntry("g", -1, 5, window.Op{Kind: window.Begin, Base: 4, Next: 4}),
			queueEntry("g", -1, 5, window.ReplaceSpans(0, 4, 0, before)),
			queueEntry("g", -1, 5, window.ReplaceSpans(0, 4, 2, after).OnceStored(producer, sequence)),
		}, c.between...) {
			if outcome := table.Apply(&e); outcome != Done {
				t.Fatalf("%s: %+v has the outcome %v", name, e, outcome)
			}
		}
		offsets, windows := table.AppendSnapshot(nil), table.FreezeQueues()(nil)
		if restored.Restore(offsets) != nil || restored.RestoreQueues(windows) != nil || cloned.Restore(offsets) != nil ||
			len(windows) > 6+table.QueueBytes() {
			t.Fatalf("%s: the snapshot is unreadable, or larger than its bound", name)
		}
		cloned.CloneQueues(&table)
		if source.Restore(offsets) != nil || source.RestoreQueues(windows) != nil {
			t.Fatalf("%s: the snapshot is unreadable", name)
		}
		moved.Attach(source.Detach(true))
		for i, table := range []*Table{&table, &restored, &cloned, &moved} {
			table.ReplayBatch(producer, sequence+1)
			table.ReplayBatch(producer+1, sequence)
			if slices.Equal(table.Window("g").Spans, after) {
				t.Errorf("%s, copy %d: another batch has changed the spans", name, i)
			}
			if table.ReplayBatch(producer, sequence); !slices.Equal(table.Window("g").Spans, c.want) || table.AwaitsRequeue() {
				t.Errorf("%s, copy %d: got the spans %v, want %v and no plan", name, i, table.Window("g").Spans, c.want)
			}
		}
	}
}

func TestAPlannedRequeueKeepsItsFormat(t *testing.T) {
	const golden = "0001" + "67" + "0000" + // the group, and an empty header
		"8b" + "0002" + "4000000000000001" + "ac02" + // the op, the end of its jobs, and its batch
		"08" + "0004" + "01" + "0202020004" // the replaced range, and its new span
	var table Table
	begin := queueEntry("g", -1, 5, window.Op{Kind: window.Begin})
	table.Apply(&begin)
	windows := len(table.AppendQueues(nil))
	spans := window.ArchiveSpans{{From: 2, To: 4, Jobs: 2, Base: 0, Next: 4}}
	plan := queueEntry("g", -1, 5, window.ReplaceSpans(0, 4, 2, spans).OnceStored(1<<62+1, 300))
	table.Apply(&plan)
	if got := hex.EncodeToString(table.AppendQueues(nil)[windows:]); got != golden {
		t.Errorf("the encoding has changed to %s", got)
	}
}
