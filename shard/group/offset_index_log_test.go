package group

import "testing"

func TestUncertainIndexEntryIsStored(t *testing.T) {
	want := indexEntry{indexedOffset: indexedOffset{state: entryDeferred, offset: 7}, epoch: 3, uncertain: true}
	b := want.appendTo(nil, 1)
	if _, got := parseIndexEntry(b); got != want || indexOperationBytes(b) != len(b) {
		t.Fatalf("got %+v from %d of %d bytes, want %+v", got, indexOperationBytes(b), len(b), want)
	}
}
