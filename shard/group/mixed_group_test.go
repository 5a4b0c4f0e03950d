package group_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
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

// commitLate sends the commit of a native member that has stalled.
func (n *kafkaNode) commitLate(owner int64) *proto.Error {
	_, err := n.CommittedOffset(n.topic.Partitions[0].ID, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: owner})
	return err
}

// stallNativeMember lets a native member take over partition 0 and time out. It returns the owner epoch.
func (n *kafkaNode) stallNativeMember() int64 {
	owner := n.Join("g", "stalled", "", n.topic.Name).Assignment.Topics[0].Partitions[0].OwnerEpoch
	n.Own(n.topic.Partitions[0].ID, "g", owner)
	n.expireNativeMember()
	return owner
}

func TestEveryFetchFencesANativeMemberWithoutTransactions(t *testing.T) {
	for protocol, join := range kafkaProtocols {
		for name, fetch := range map[string]mail.GroupOffsets{"plain": {}, "stable": {Stable: true}, "wide": {Scan: true}} {
			t.Run(protocol+"/"+name, func(t *testing.T) {
				n := newKafkaNode(t, 2)
				owner := n.stallNativeMember()
				shardtest.PowerLoss(n.Node)
				join(n)
				fetch.Offsets = []mail.GroupOffset{{Topic: n.topic}}
				later[mail.GroupOffsets](n, "", &fetch)
				shardtest.WantCode(t, n.commitLate(owner), proto.CodeStaleEpoch)
			})
		}
	}
}

func TestPlainFetchWaitsForATransactionOnlyToClaim(t *testing.T) {
	n := newNativeNode(t)
	expect(t, "staging", n.stage(5, "")().Err, nil)
	expect(t, "a lag tool's fetch", n.offsets(mail.OffsetsFetch, "", 0, 0)[0].Offset, -1)
	n.expireNativeMember()
	generation := n.consume("k", "", 0).MemberEpoch
	fetched := n.offsets(mail.OffsetsFetch, "", 0, 0)
	n.pass(3 * time.Second)
	expect(t, "the successor's fetch", fetched[0].Code, proto.CodePartitionUnavailable)
	n.p.Commit()
	expect(t, "where the successor starts", n.offsets(mail.OffsetsFetch, "", 0, 0)[0].Offset, 5)

	p := n.NewKafkaTransactionalProducer("k")
	n.mustCommitIn(p, "k", generation, 7)
	expect(t, "a lag tool's fetch", n.offsets(mail.OffsetsFetch, "", 0, 0)[0].Offset, 5)
	p.Commit()
	expect(t, "the successor's offset", n.committed(), 7)
}

// After a restart, the coordinator doesn't know which protocol a member uses.
func TestPlainFetchDoesNotFenceTheCurrentOwner(t *testing.T) {
	n := newNativeNode(t)
	n.Join("g", "b", "", "orders") // raises the group's epoch
	shardtest.PowerLoss(n.Node)
	n.offsets(mail.OffsetsFetch, "", 0, -1)
	expect(t, "the owner's commit", n.commitLate(n.owner), nil)
}

func TestOffsetCopyIsUsedOnceNativeMembersAreFenced(t *testing.T) {
	for name, unread := range map[string]bool{"same topics": false, "an offset in another topic": true} {
		t.Run(name, func(t *testing.T) {
			n := newCopyingNode(t)
			owner := n.stallNativeMember()
			expect(t, "the last commit", n.commitLate(owner), nil)
			if unread {
				later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
					Offsets: []mail.GroupOffset{{Topic: n.Create("unread", 1), Offset: 3}}})
			}
			later[kmsg.ConsumerGroupHeartbeatResponse](n, "", &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "k",
				RebalanceTimeoutMillis: 20_000, SubscribedTopicNames: []string{n.topic.Name}})
			expect(t, "the copy before the claim", n.copied(), -2)
			n.pass(8 * time.Second)
			shardtest.PowerLoss(n.Node)
			if unread {
				expect(t, "the copy while the member may read the other topic", n.copied(), -2)
				return
			}
			expect(t, "the copy", n.copied(), 0)
			shardtest.WantCode(t, n.commitLate(owner), proto.CodeStaleEpoch)
		})
	}
}

// The partition would reject that commit when the coordinator forwards it.
func TestCommitThatAClaimMayHaveOvertakenIsNotDeferred(t *testing.T) {
	n := newCopyingNode(t)
	n.stallNativeMember()
	n.NewKafkaTransactionalProducer("p") // the group keeps claiming
	n.offsets(mail.OffsetsCommit, "", -1, 1)
	var claim *mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageGetStableOffset && m.OwnerEpoch() > 0 {
			claim = new(*m)
		}
		return m.Partition == n.topic.Partitions[0].ID
	}
	b := &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1, Offsets: []mail.GroupOffset{{Topic: n.topic, Offset: 7}}}
	commit := n.start(n.request("", b))
	commit()
	later[kmsg.ConsumerGroupHeartbeatResponse](n, "", &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "k",
		RebalanceTimeoutMillis: 20_000, SubscribedTopicNames: []string{n.topic.Name}})
	n.start(n.request("", &mail.GroupOffsets{Op: mail.OffsetsFetch, Offsets: []mail.GroupOffset{{Topic: n.topic}}}))()
	n.pass(6 * time.Second)
	n.Owner(claim.Partition).Message(claim)
	n.RunUntilIdle()
	n.Intercept = nil
	n.pass(7 * time.Second)
	if commit().Err == nil && b.Offsets[0].Code == proto.CodeNone {
		expect(t, "the acknowledged offset", n.committed(), 7)
	} else {
		shardtest.WantCode(t, commit().Err, port.ErrTimedOutRequest.Code)
	}
}
