package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
)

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

func TestOffsetIndexFindsATopicWhoseClaimWasLost(t *testing.T) {
	n := newCopyingNode(t)
	other := n.Create("other", 1)
	commitToOther := func() {
		later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
			Offsets: []mail.GroupOffset{{Topic: other, Offset: 3}}})
	}
	allowIndexes := n.preventIndexes()
	commitToOther()
	n.storeUnknownOffset(n.fenceEpoch())
	allowIndexes()
	commitToOther()
	n.pass(2 * time.Second)
	expect(t, "the copy", n.copied(), 7)
}

func TestGroupMayHaveOffsetsInAnyTopicAfterAGap(t *testing.T) {
	n := newCopyingNode(t)
	n.fenceEpoch()
	expect(t, "before the gap", n.copied(), -1)
	n.coordinator().ReplayGap(nil)
	expect(t, "after the gap", n.copied(), -2)
}
