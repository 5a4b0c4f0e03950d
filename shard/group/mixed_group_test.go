package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// expireNativeMember lets the session of a stalled native member time out.
func (n *kafkaNode) expireNativeMember() { n.pass(11 * time.Second) }

// ownerEpoch returns the owner epoch of group g in a topic's partition 0.
func (n *kafkaNode) ownerEpoch(topic *core.Topic) int64 {
	return n.MustCommittedOffset(topic.Partitions[0].ID, mail.CommittedOffset{Group: "g"}).Owner
}

var kafkaProtocols = map[string]func(*kafkaNode) (member string, generation int32){
	"consumer": func(n *kafkaNode) (string, int32) { return "k", n.consume("k", "", 0).MemberEpoch },
	"classic":  func(n *kafkaNode) (string, int32) { n.stable(); return "a", 1 },
}

func TestKafkaSuccessorFencesANativeMember(t *testing.T) {
	for protocol, join := range kafkaProtocols {
		t.Run(protocol, func(t *testing.T) {
			n := newNativeNode(t)
			n.expireNativeMember()
			shardtest.PowerLoss(n.Node) // the coordinator must remember that there was a native member
			member, generation := join(n.kafkaNode)
			expect(t, "where the successor starts", n.fetchStable(mail.OffsetsFetch)().Offsets[0].Offset, -1)
			shardtest.PowerLoss(n.Node)
			shardtest.WantCode(t, n.stage(5, "")().Err, proto.CodeStaleEpoch)

			p := n.NewKafkaTransactionalProducer("k")
			n.mustCommitIn(p, member, generation, 7)
			p.Commit()
			expect(t, "the successor's offset", n.committed(), 7)
		})
	}
}

// An earlier claim would discard the offset of a transaction that then commits.
func TestKafkaSuccessorClaimsAfterTheStagedOffsetHasEnded(t *testing.T) {
	n := newNativeNode(t)
	expect(t, "staging", n.stage(5, "")().Err, nil)
	n.expireNativeMember()
	n.consume("k", "", 0)
	fetch := n.fetchStable(mail.OffsetsFetch)
	expect(t, "the fetch", fetch(), nil)
	n.p.Commit()
	expect(t, "where the successor starts", fetch().Offsets[0].Offset, 5)
	shardtest.WantCode(t, n.stage(9, "")().Err, proto.CodeStaleEpoch)
}

// An admin tool may fetch stable offsets at any time, and for any topic.
func TestStableFetchDoesNotFenceTheCurrentOwner(t *testing.T) {
	n := newNativeNode(t)
	n.Join("g", "b", "", "orders") // raises the group's epoch
	n.fetchStable(mail.OffsetsFetch)
	expect(t, "staging", n.stage(5, "")().Err, nil)

	n.expireNativeMember()
	n.stable()
	other := n.Create("other", 1)
	later[mail.GroupOffsets](n.kafkaNode, "", &mail.GroupOffsets{Op: mail.OffsetsFetch, Stable: true,
		Offsets: []mail.GroupOffset{{Topic: other, Offset: -1}}})
	expect(t, "the owner in a topic that the group does not read", n.ownerEpoch(other), -1)
}

func TestStableFetchClaimsNothingInAKafkaGroup(t *testing.T) {
	for protocol, join := range kafkaProtocols {
		n := newKafkaNode(t, 2)
		n.NewKafkaTransactionalProducer("p")
		join(n)
		n.fetchStable(mail.OffsetsFetch)
		expect(t, "the owner with protocol "+protocol, n.ownerEpoch(n.topic), -1)
	}
}

func TestStableFetchClaimsOnlyOnceTransactionsAreInUse(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.Join("g", "a", "", "orders")
	n.expireNativeMember()
	n.consume("k", "", 0)
	n.fetchStable(mail.OffsetsFetch)
	expect(t, "the owner without transactions", n.ownerEpoch(n.topic), -1)
	n.NewKafkaTransactionalProducer("p")
	n.fetchStable(mail.OffsetsFetch)
	expect(t, "claimed with transactions", n.ownerEpoch(n.topic) > 0, true)
}
