package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type beforeIndexes struct{ core.View }

func (beforeIndexes) Level() core.Level { return core.LevelRecovery - 1 }

// holdBackLevel keeps the shards of some partitions at the level before offset indexes.
func (n *kafkaNode) holdBackLevel(partitions ...core.PartitionID) (upgrade func()) {
	upgraded := false
	for _, id := range partitions {
		m := n.Owner(id)
		view := m.Ports.View
		m.Ports.View = func() core.View {
			if upgraded {
				return view()
			}
			return beforeIndexes{view()}
		}
	}
	return func() { upgraded = true }
}

func (n *kafkaNode) beforeUpgrade() (upgrade func()) {
	return n.holdBackLevel(n.topic.Partitions[0].ID, n.GroupRequest("g", nil).Partition)
}

// commitToPartition1 sends a Kafka commit that turns the index on, and leaves partition 0 alone.
func (n *kafkaNode) commitToPartition1() {
	later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: n.topic, Number: 1, Offset: 3}}})
}

func TestNativeCommitDiscardsTheOffsetCopy(t *testing.T) {
	for name, first := range map[string]mail.CommittedOffset{"takeover": {Op: mail.OffsetOwn}, "seek": {Op: mail.OffsetSeek}} {
		t.Run(name, func(t *testing.T) {
			n := newCopyingNode(t)
			first.Owner = n.fenceEpoch()
			expect(t, name, n.natively(0, first)().Err, nil)
			for _, metadata := range []string{"first", "second"} {
				n.commitToPartition1()
				n.pass(time.Second)
				expect(t, "the commit", n.natively(0, mail.CommittedOffset{Op: mail.OffsetCommit, Owner: first.Owner, Metadata: metadata})().Err, nil)
				expect(t, "the copy after the "+metadata+" commit", n.copied(), -2)
			}
		})
	}
}

func TestOffsetIsNotCopiedFromANodeAtAnOlderLevel(t *testing.T) {
	n := newCopyingNode(t)
	upgrade := n.holdBackLevel(n.topic.Partitions[0].ID)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	expect(t, "the seek", n.natively(0, mail.CommittedOffset{Op: mail.OffsetSeek, Owner: n.fenceEpoch()})().Err, nil)
	expect(t, "at the older level", n.copied(), -2)
	upgrade()
	n.pass(6 * time.Second)
	expect(t, "after the upgrade", n.copied(), 0)
}

func TestOffsetIndexFindsATopicWhoseClaimWasLost(t *testing.T) {
	n := newCopyingNode(t)
	upgrade := n.beforeUpgrade()
	var claim mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageFindGroup {
			claim = *m
		}
		return m.Kind == mail.MessageFindGroup
	}
	n.natively(0, mail.CommittedOffset{Op: mail.OffsetSeek, Owner: n.fenceEpoch()})
	n.Owner(n.topic.Partitions[0].ID).Message(&mail.Message{Kind: mail.MessageResponse, RequestID: claim.RequestID})
	n.Intercept = nil
	upgrade()
	later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: n.Create("other", 1), Offset: 3}}})
	n.pass(2 * time.Second)
	expect(t, "the copy", n.copied(), 0)
}

func TestGroupMayHaveOffsetsInAnyTopicAfterAGap(t *testing.T) {
	n := newCopyingNode(t)
	n.fenceEpoch()
	expect(t, "before the gap", n.copied(), -1)
	n.coordinator().ReplayGap(nil)
	expect(t, "after the gap", n.copied(), -2)
}
