package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
)

// preventIndexes makes groups store their offsets without an index, as releases before 0.6 did.
func (n *kafkaNode) preventIndexes() (allow func()) {
	used := n.coordinator().IndexBytes()
	*used += group.IndexBytesMax
	return func() { *used -= group.IndexBytesMax }
}

func TestIdleConsumerProtocolGroupIsIndexedAfterAnUpgrade(t *testing.T) {
	n := newCopyingNode(t)
	allowIndexes := n.preventIndexes()
	n.offsets(mail.OffsetsCommit, "k", n.consume("k", "", 0).MemberEpoch, 7)
	n.consume("k", "", -1)
	allowIndexes()
	n.pass(70 * time.Second)
	expect(t, "the copy", n.copied(), 7)
}

func TestOffsetIndexThatOverflowedStaysPartial(t *testing.T) {
	n := newCopyingNode(t)
	allowIndexes := n.preventIndexes()
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	allowIndexes()
	n.commitToPartition1()
	*n.coordinator().IndexBytes() = group.IndexBytesMax
	waiting := false
	n.Intercept = func(m *mail.Message) bool {
		slow := m.Partition == n.topic.Partitions[2].ID
		waiting = waiting || slow
		return slow
	}
	n.pass(time.Second)
	expect(t, "the search waits for a partition", waiting, true)
	n.Create("other", 1)
	n.coordinator().Expire() // the sweep sees new metadata
	n.Intercept = nil
	n.pass(3 * time.Second)
	expect(t, "the offset without an entry", n.copied(), -2)
}

func TestDeferredCommitKeepsItsGroupFromExpiring(t *testing.T) {
	n := newCopyingNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	expect(t, "the commit", n.whileSilent(mail.OffsetsCommit, 2), 2)
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageSetOffset }
	n.Owner(n.GroupRequest("g", nil).Partition).Options.OffsetsRetention = 30 * time.Second
	n.pass(70 * time.Second)
	n.Intercept = nil
	n.pass(6 * time.Second)
	expect(t, "in the partition", n.committed(), 2)
}
