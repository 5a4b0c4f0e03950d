package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func (n *kafkaNode) fenceEpoch() int64 {
	return n.One(n.GroupRequest("g", &proto.FenceGroupRequest{Group: "g"})).Body.(*proto.FenceGroupResponse).Epoch
}

// natively sends a native client's request about a partition's offset. A commit or seek is to offset 0.
func (n *kafkaNode) natively(partition int, c mail.CommittedOffset) func() *mail.Response {
	c.Group = "g"
	response := n.start(mail.Request{Kind: mail.RequestGroupOffset, Partition: n.topic.Partitions[partition].ID,
		LeaderEpoch: -1, Body: &c})
	response()
	return response
}

func TestDeferredCommitSurvivesLostHistory(t *testing.T) {
	for name, lose := range map[string]func(*kafkaNode){
		"gap":     func(n *kafkaNode) { n.coordinator().ReplayGap(nil) },
		"restore": func(n *kafkaNode) { n.coordinator().Restored(1) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newCopyingNode(t)
			n.offsets(mail.OffsetsCommit, "", -1, 1)
			expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 2), 2)
			lose(n)
			expect(t, "while a later commit may be lost", n.copied(), -2)
			n.pass(12 * time.Second)
			expect(t, "in the partition", n.committed(), 2)
			expect(t, "the copy", n.copied(), 2)
		})
	}
}

func TestTakeoverWaitsForADeferredCommit(t *testing.T) {
	n := newCopyingNode(t)
	expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 2), 2)
	own := mail.CommittedOffset{Op: mail.OffsetOwn, Owner: n.fenceEpoch()}
	shardtest.WantCode(t, n.natively(0, own)().Err, proto.CodePartitionUnavailable)
	expect(t, "another partition", n.natively(1, own)().Err, nil)
	n.pass(6 * time.Second)
	expect(t, "where the owner starts", n.natively(0, own)().Offset, 2)
}

func TestCommitFromBeforeAFenceIsNotDeferred(t *testing.T) {
	n := newCopyingNode(t)
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageSetOffset }
	response := n.start(n.request("", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: 2}}}))
	response()
	n.fenceEpoch()
	n.pass(6 * time.Second)
	n.Intercept = nil
	expect(t, "the commit failed", response().Err != nil, true)
}

func TestSeekIsNotStoredUntilTheCoordinatorKnows(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	partition := n.Owner(n.topic.Partitions[0].ID).Address()
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageResponse && m.To == partition }
	response := n.natively(0, mail.CommittedOffset{Op: mail.OffsetSeek, Owner: n.fenceEpoch()})
	n.pass(time.Second)
	expect(t, "before the coordinator responds", n.committed(), 7)
	n.Intercept = nil
	n.pass(6 * time.Second)
	expect(t, "the seek", response().Err, nil)
	expect(t, "the copy", n.copied(), 0)
}

func TestOffsetIsNotCopiedDuringASeek(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	partition := n.Owner(n.topic.Partitions[0].ID)
	var delayed *mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageResponse && m.To == partition.Address() {
			delayed = new(*m)
			return true
		}
		return m.Kind == mail.MessageOffsetReset && delayed != nil
	}
	response := n.natively(0, mail.CommittedOffset{Op: mail.OffsetSeek, Owner: n.fenceEpoch()})
	n.pass(time.Second)
	partition.Message(delayed)
	expect(t, "the seek", response().Err, nil)
	expect(t, "the copy has the old offset", n.copied() == 7, false)
}
