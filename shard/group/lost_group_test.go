package group_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A restore from the bucket can have a partition's commit, and a coordinator's log from before the group existed.
func TestOffsetsOfALostGroupCanBeFetched(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	expect(t, "in the partition", n.committed(), 7)
	n.coordinator().Restored(1)
	named := n.offsets(mail.OffsetsFetch, "", 0, -1, -1)
	expect(t, "the committed offset", named[0].Offset, 7)
	expect(t, "another partition's offset", named[1].Offset, -1)
	expect(t, "offsets in all topics", len(n.offsets(mail.OffsetsFetchAll, "", 0)), 1)
	expect(t, "the fetch has created the group", n.coordinator().ByName["g"] != nil, false)
}

// The group that was lost may have offsets in topics that its successor has not used.
func TestAGroupCreatedAfterLostHistoryMayHaveOffsetsInAnyTopic(t *testing.T) {
	n := newKafkaNode(t, 2)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has offline partitions")
	}
	other := n.Create("a-topic", 1)
	online := other.Partitions[0]
	other.Partitions[0].Voters = []core.NodeID{9}
	n.Machines[0].Ports.Members.SetUnreachable([]core.NodeID{9})
	n.coordinator().Restored(1)

	expect(t, "a new group's fetch", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Code, proto.CodeNone)
	expect(t, "its commit", n.offsets(mail.OffsetsCommit, "", -1, 7)[0].Code, proto.CodeNone)
	expect(t, "its offset", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, 7)

	expect(t, "a fetch of all offsets reports the offline partition", slices.ContainsFunc(n.offsets(mail.OffsetsFetchAll, "", 0),
		func(o mail.GroupOffset) bool {
			return o.Topic.ID == other.ID && o.Code == proto.CodePartitionUnavailable
		}), true)
	other.Partitions[0] = online // whileOffline takes down its real node
	err := n.whileOffline(&proto.DeleteGroupRequest{Group: "g"}, nil).Err
	shardtest.WantCode(t, err, proto.CodePartitionUnavailable)
	expect(t, "the topic is named in "+err.Text, strings.Contains(err.Text, other.Name), true)
}
