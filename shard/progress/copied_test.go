package progress

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// Every release stores a Kafka consumer's commit as a seek with the consumer's epoch. If that looked like a copy, a
// mirror would set back a group that has moved to its destination.
func TestAStoredCommitWithEpochZeroIsNotACopy(t *testing.T) {
	var cs Log
	cs.Table.Apply(&offsetstate.Entry{Kind: offsetstate.Seek, Group: "moved", Epoch: 1, Offset: 90, LastEpoch: 0})
	if s := cs.position("moved"); s.Offset != 90 || s.LastEpoch != -1 {
		t.Errorf("the commit is reported as %+v, want offset 90 without an epoch", s)
	}
}
