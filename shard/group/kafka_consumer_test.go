package group_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// consume sends a consumer protocol heartbeat. Without partitions, it omits the list.
func (n *kafkaNode) consume(id, instance string, epoch int32,
	owned ...int32) *kmsg.ConsumerGroupHeartbeatResponse {
	m := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: id, InstanceID: &instance,
		MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
	if epoch == 0 {
		m.RebalanceTimeoutMillis, m.SubscribedTopicNames = 20_000, []string{"orders"}
	}
	if owned != nil {
		m.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: n.topic.ID,
			Partitions: owned}}
	}
	return later[kmsg.ConsumerGroupHeartbeatResponse](n, "", m)()
}

// A partition moves to a native member only after the Kafka member has released it, even if the
// coordinator no longer knows what it sent.
func TestConsumerProtocolAlongsideANativeMember(t *testing.T) {
	n := newKafkaNode(t, 1)
	a := n.consume("a", "", 0)
	expect(t, "alone", len(a.Assignment.Topics[0].Partitions), 4)
	b := n.Join("g", "b", "", "orders")
	moved := func() bool {
		beat, _ := n.Heartbeat("g", "b", b.MemberEpoch, b.Assignment.Version)
		return beat.Assignment != nil && len(beat.Assignment.Topics) > 0
	}
	kept := n.consume("a", "", a.MemberEpoch).Assignment.Topics[0].Partitions
	expect(t, "kept", len(kept), 2)
	n.consume("a", "", a.MemberEpoch, 0, 1, 2, 3)
	shardtest.PowerLoss(n.Node)
	n.consume("a", "", a.MemberEpoch)
	expect(t, "moved too early", moved(), false)
	n.consume("a", "", a.MemberEpoch, kept...)
	expect(t, "moved", moved(), true)
	for i, o := range n.offsets(mail.OffsetsCommit, "a", a.MemberEpoch, 0, 0, 0, 0) {
		expect(t, "refused", o.RejectCode == staleMemberEpoch,
			int32(i) != kept[0] && int32(i) != kept[1])
	}
	newest := n.consume("a", "", a.MemberEpoch).MemberEpoch
	expect(t, "another epoch", n.consume("a", "", newest+1).ErrorCode, fencedMemberEpoch)
}

func TestMemberEpochRisesWithEachAssignment(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.consume("a", "", 0)
	first := n.consume("b", "", 0).MemberEpoch
	n.consume("a", "", -1)
	newest := n.consume("b", "", first).MemberEpoch
	expect(t, "the epoch has risen", newest > first, true)
	for epoch := first - 1; epoch <= newest+1; epoch++ {
		valid := first <= epoch && epoch <= newest
		expect(t, "a heartbeat is accepted", n.consume("b", "", epoch).ErrorCode == 0, valid)
		expect(t, "a commit is accepted", n.offsets(mail.OffsetsCommit, "b", epoch, 0)[0].RejectCode == 0, valid)
	}
}

// A partition may be assigned to a member and revoked again between two of its heartbeats. The
// member never learns of it and never lists it as owned, but the partition is still freed.
func TestConsumerProtocolFreesUnsentAssignments(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.consume("a", "", 0)
	b := n.consume("b", "", 0)
	n.consume("a", "", -1)
	c := n.consume("c", "", 0)
	n.consume("b", "", b.MemberEpoch)
	expect(t, "c", len(n.consume("c", "", c.MemberEpoch).Assignment.Topics[0].Partitions), 2)
}

func TestConsumerProtocolStaticMember(t *testing.T) {
	n := newKafkaNode(t, 1)
	old := n.consume("old", "pod-0", 0)
	expect(t, "while it runs", n.consume("new", "pod-0", 0).ErrorCode, unreleasedInstance)
	n.consume("old", "pod-0", -2)
	expect(t, "back", len(n.consume("new", "pod-0", 0).Assignment.Topics[0].Partitions), 4)
	expect(t, "the old process", n.consume("old", "pod-0", old.MemberEpoch).ErrorCode,
		fencedInstance)
}
