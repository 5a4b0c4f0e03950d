package offsetstate

import (
	"bytes"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

func TestMarkEntryKeepsItsLayout(t *testing.T) {
	e := Entry{Kind: Mark, Offset: 3, Marks: deadletter.Marks{{BaseOffset: 4, NextOffset: 6, State: proto.DeadLetterStateDiscarded}}}
	want := []byte{7, 0, 25, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 6, 2}
	if got := e.Append(nil); !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSnapshotKeepsMarksAndStagedMarks(t *testing.T) {
	first := proto.DeadLetterRange{BaseOffset: 1, NextOffset: 3, State: proto.DeadLetterStateDiscarded}
	second := proto.DeadLetterRange{BaseOffset: 5, NextOffset: 6, State: proto.DeadLetterStateReplayed}
	id := core.IntentID{Producer: core.Producer{ID: 9}, Term: 1, Index: 2}
	var table, restored Table
	table.Apply(&Entry{Kind: Mark, Marks: deadletter.Marks{first}})
	table.Apply(&Entry{Kind: Mark, Offset: 3, Marks: deadletter.Marks{second}, Intent: id})
	if err := restored.Restore(table.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(restored.Marks(), deadletter.Marks{first}) || restored.Bytes() != table.Bytes() {
		t.Errorf("restored %v in %d bytes, want %v in %d", restored.Marks(), restored.Bytes(), first, table.Bytes())
	}
	// The staged entry's log start has passed the first range.
	if restored.EndIntent(id, true); !slices.Equal(restored.Marks(), deadletter.Marks{second}) || restored.Bytes() != markBytes {
		t.Errorf("the commit left %v in %d bytes, want only %v", restored.Marks(), restored.Bytes(), second)
	}
}
