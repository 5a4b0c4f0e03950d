package progress

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Nodes of earlier releases send and expect these values.
func TestOffsetChangesKeepTheirEncoding(t *testing.T) {
	for field, change := range map[int32]OffsetChange{
		5:        {Kind: MemberCommit, LastEpoch: 5},
		-1:       {Kind: MemberCommit, LastEpoch: -1},
		-2:       {Kind: QueueReset, LastEpoch: -1},
		-3:       {Kind: OffsetReset, LastEpoch: -1},
		-4:       {Kind: CommitBeforeLoss, LastEpoch: -1},
		-11:      {Kind: CommitBeforeLoss, LastEpoch: -1, CommittedIn: 7},
		-1 << 31: {Kind: PartitionAdded, LastEpoch: -1},
	} {
		change.Offset, change.Metadata = 9, "note"
		want := AppendOffset(9, field, "note")
		if got := change.Body(); !bytes.Equal(got, want) {
			t.Errorf("%+v is encoded as %x, want %x", change, got, want)
		}
		if got, code := parseOffsetChange(want); got != change || code != proto.CodeNone {
			t.Errorf("%x is parsed as %+v (%v), want %+v", want, got, code, change)
		}
	}
}
