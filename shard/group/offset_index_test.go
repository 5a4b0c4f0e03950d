package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestALagScrapeAsksOnlyPartitionsWithAnOffset(t *testing.T) {
	n := newSplitNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	b := &mail.GroupOffsets{Op: mail.OffsetsFetch, Scan: true}
	for _, topic := range []*core.Topic{n.topic, n.Create("unread", 12)} {
		for i := range topic.Partitions {
			b.Offsets = append(b.Offsets, mail.GroupOffset{Topic: topic, Number: core.PartitionNumber(i)})
		}
	}
	asked := 0
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageGetOffset {
			asked++
		}
		return false
	}
	later[mail.GroupOffsets](n, "", b)
	expect(t, "partitions asked", asked, 1)
	expect(t, "the committed offset", b.Offsets[0].Offset, 7)
	expect(t, "another offset", b.Offsets[5].Offset, -1)
}

// newCopyingNode is like newSplitNode, with a topic whose offsets the coordinator copies.
func newCopyingNode(t *testing.T) *kafkaNode {
	n := newSplitNode(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has offset indexes")
	}
	owner := n.Owner(n.topic.Partitions[0].ID)
	for name := "copied"; ; name += "2" {
		if n.topic = n.Create(name, 3, "durability", "batch"); n.Owner(n.topic.Partitions[0].ID) == owner {
			return n
		}
	}
}

// whileSilent sends a request for partition 0, which doesn't respond. It returns the offset, or -2 after an error.
func (n *kafkaNode) whileSilent(op mail.OffsetsOp, offset int64) int64 {
	n.Intercept = func(m *mail.Message) bool { return m.Partition == n.topic.Partitions[0].ID }
	b := &mail.GroupOffsets{Op: op, Generation: -1, Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: offset}}}
	response := n.start(n.request("", b))
	response()
	n.pass(6 * time.Second)
	if n.Intercept = nil; response().Err != nil || b.Offsets[0].Code != proto.CodeNone {
		return -2
	}
	return b.Offsets[0].Offset
}

func (n *kafkaNode) copied() int64 { return n.whileSilent(mail.OffsetsFetch, -1) }

func (n *kafkaNode) coordinator() *group.Coordinator {
	id := n.GroupRequest("g", nil).Partition
	return n.Owner(id).Parts(id).Coordinator
}

func TestOffsetCopyFollowsTransactions(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, 2)
	expect(t, "a plain fetch", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, 1)
	expect(t, "while staged", n.copied(), -2)
	p.Commit()
	n.pass(6 * time.Second)
	expect(t, "after the commit", n.copied(), 2)
	n.mustCommitIn(p, "", -1, 3)
	p.Abort()
	n.pass(time.Second)
	expect(t, "after an abort", n.copied(), 2)
}

func TestOffsetCopyIsDeletedWithItsOffsetOrGroup(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1, 2)
	n.offsets(mail.OffsetsDelete, "", 0, -1)
	shardtest.PowerLoss(n.Node)
	expect(t, "the deleted offset", n.copied(), -1)
	expect(t, "deleting the group", n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
	expect(t, "index bytes", *n.coordinator().IndexBytes(), 0)
}

func TestOffsetCopyIsReadAgainAfterLostHistory(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	n.coordinator().Restored(1)
	expect(t, "after the loss", n.copied(), -2)
	n.pass(70 * time.Second)
	expect(t, "after a refresh", n.copied(), 1)
}

func TestDeferredCommitSurvivesAPowerLoss(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 2), 2)
	expect(t, "in the partition", n.committed(), 1)
	shardtest.PowerLoss(n.Node)
	n.pass(2 * time.Second)
	expect(t, "after the restart", n.committed(), 2)
}

func TestFullOffsetIndexHidesNoOffset(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	*n.coordinator().IndexBytes() = group.IndexBytesMax
	expect(t, "the commit", n.offsets(mail.OffsetsCommit, "", -1, 2, 3)[1].Code, proto.CodeNone)
	n.pass(2 * time.Second)
	expect(t, "offsets", len(n.offsets(mail.OffsetsFetchAll, "", 0)), 2)
	expect(t, "the offset without an entry", n.offsets(mail.OffsetsFetch, "", 0, -1, -1)[1].Offset, 3)
	expect(t, "the existing copy", n.copied(), 2)
}

func TestOffsetIndexYieldsToAnOwnerThatNeverJoins(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	epoch := n.One(n.GroupRequest("g", &proto.FenceGroupRequest{Group: "g"})).Body.(*proto.FenceGroupResponse).Epoch
	for _, p := range n.topic.Partitions[:2] {
		n.Own(p.ID, "g", epoch)
	}
	n.offsets(mail.OffsetsFetchAll, "", 0)
	n.pass(time.Second)
	expect(t, "the copy", n.copied(), -2)
	n.offsets(mail.OffsetsCommit, "", -1, 8) // turns the index on again
	n.pass(time.Second)
	n.MustCommittedOffset(n.topic.Partitions[1].ID, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: epoch})
	expect(t, "the owner's offset", n.offsets(mail.OffsetsFetch, "", 0, -1, -1)[1].Offset, 0)
}

// A mirror seeks with the epoch after the one that it has read from the partition.
func TestConditionalSeekFailsAfterADeferredCommit(t *testing.T) {
	n := newCopyingNode(t)
	expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 2), 2)
	_, err := n.CommittedOffset(n.topic.Partitions[0].ID, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g"})
	shardtest.WantCode(t, err, proto.CodeStaleEpoch)
}
