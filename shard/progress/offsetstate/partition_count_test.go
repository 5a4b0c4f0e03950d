package offsetstate

import "testing"

func TestThePartitionCountLastsAsLongAsTheGroups(t *testing.T) {
	var table, restored Table
	payload := AppendHeader(nil)
	for _, e := range []Entry{{Kind: PartitionCount, Offset: 9}, {Kind: Own, Group: "g", Epoch: 1},
		{Kind: PartitionCount, Offset: 4}, {Kind: PartitionCount, Offset: 3}} {
		payload = e.Append(payload)
	}
	if err := table.Parse(payload, func(e *Entry) error { table.Apply(e); return nil }); err != nil {
		t.Fatal(err)
	}
	snapshot := table.AppendSnapshot(nil)
	if err := restored.Restore(snapshot); err != nil || restored.PartitionCount() != 4 {
		t.Fatalf("restored the count %d (%v), want 4", restored.PartitionCount(), err)
	}
	if want := len(snapshot) - 6; table.Bytes() != want || restored.Bytes() != want {
		t.Errorf("the tables have %d and %d bytes, want %d", table.Bytes(), restored.Bytes(), want)
	}
	if table.Apply(&Entry{Kind: Delete, Group: "g"}); table.PartitionCount() != 0 || table.Bytes() != 0 {
		t.Errorf("a table without groups has the count %d and %d bytes", table.PartitionCount(), table.Bytes())
	}
}
