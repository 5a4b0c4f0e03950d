package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// A restore from the bucket can have a partition's commit, and a coordinator's log from before the group existed.
func TestOffsetsOfALostGroupCanBeFetched(t *testing.T) {
	n := newSplitNode(t)
	id := n.topic.Partitions[0].ID
	partition := n.Owner(id)
	// The group existed when the partition asked about it.
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageFindGroup }
	partition.Message(&mail.Message{Kind: mail.MessageSetOffset, From: partition.Address(), To: partition.Address(),
		Partition: id, Group: "g", Owner: 1, Body: progress.AppendOffset(7, -1, "")})
	n.pass(time.Second)
	expect(t, "in the partition", n.committed(), 7)
	n.coordinator().Restored(1)
	named := n.offsets(mail.OffsetsFetch, "", 0, -1, -1)
	expect(t, "the committed offset", named[0].Offset, 7)
	expect(t, "another partition's offset", named[1].Offset, -1)
	expect(t, "offsets in all topics", len(n.offsets(mail.OffsetsFetchAll, "", 0)), 1)
	expect(t, "the fetch has created the group", n.coordinator().ByName["g"] != nil, false)
}
