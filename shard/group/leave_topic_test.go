package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// lagOf returns the lag of group g in the metrics.
func lagOf(n *shardtest.Node) (records int64) {
	for _, m := range n.Machines {
		for _, g := range m.Snapshot().Lags {
			records += g.Records
		}
	}
	return records
}

func TestADeletedOffsetHasNoLagUntilAConsumerReturns(t *testing.T) {
	n := newKafkaNode(t, 2)
	committed, owned := n.topic.Partitions[0].ID, n.topic.Partitions[1].ID
	shardtest.ProduceN(n.Node, committed, 1, 5, 10)
	shardtest.ProduceN(n.Node, owned, 1, 5, 10)
	n.offsets(mail.OffsetsCommit, "", -1, 2)
	n.Own(owned, "g", 1)
	expect(t, "lag", lagOf(n.Node), 8)
	later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsDelete, Offsets: []mail.GroupOffset{
		{Topic: n.topic, Offset: -1, LastEpoch: -1}, {Topic: n.topic, Number: 1, Offset: -1, LastEpoch: -1}}})
	shardtest.PowerLoss(n.Node)
	expect(t, "lag after the deletion", lagOf(n.Node), 0)
	n.Own(committed, "g", 1<<50)
	expect(t, "lag of the next consumer", lagOf(n.Node), 5)
}

func TestAnOffsetExpiresOnceItsTopicHasHadNoSubscriberForTheRetention(t *testing.T) {
	n := shardtest.New(t, 3, func(o *port.Options) { o.OffsetsRetention = 8 * time.Minute })
	n.Groups()
	ids, members := map[string]core.PartitionID{}, map[string]*proto.JoinGroupResponse{}
	for _, topic := range []string{"old", "quiet"} {
		ids[topic] = n.Create(topic, 1).Partitions[0].ID
		members[topic] = n.Join("g", topic, "", topic)
		n.Own(ids[topic], "g", 1)
		n.MustCommittedOffset(ids[topic], mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1})
	}
	pass := func(minutes int, wantOld int64, alive ...string) {
		t.Helper()
		for range minutes * 12 {
			n.Clock.Advance(5 * time.Second)
			for _, id := range alive {
				if _, err := n.Heartbeat("g", id, members[id].MemberEpoch, members[id].Assignment.Version); err != nil {
					t.Fatal(err)
				}
			}
		}
		expect(t, "offset in old", n.MustCommittedOffset(ids["old"], mail.CommittedOffset{Group: "g"}).Offset, wantOld)
		expect(t, "offset in quiet", n.MustCommittedOffset(ids["quiet"], mail.CommittedOffset{Group: "g"}).Offset, 0)
	}
	leave := func() {
		expect(t, "error", n.One(n.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: "old",
			MemberEpoch: members["old"].MemberEpoch})).Err, nil)
	}
	pass(12, 0, "old", "quiet")
	leave()
	pass(7, 0, "quiet")
	members["old"] = n.Join("g", "old", "", "old")
	pass(2, 0, "old", "quiet")
	leave()
	pass(7, 0, "quiet")
	pass(5, -1, "quiet")
}

func TestAQueueGroupLeavesATopicWhileItWorksOnAnother(t *testing.T) {
	n := shardtest.New(t, 2)
	old, current := n.Create("old", 1, "retention.ms", "1s"), n.Create("new", 1)
	id := old.Partitions[0].ID
	n.Groups()
	if _, err := joinQueue(n, "g", "m2", "new"); err != nil {
		t.Fatal(err)
	}
	abandoned := func() (partitions int) {
		for _, m := range n.Machines {
			for _, q := range m.Snapshot().Queues {
				partitions += q.Abandoned
			}
		}
		return partitions
	}
	shardtest.ProduceN(n, id, 1, 5, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	abandoned() // notes when the jobs arrived
	n.Clock.Advance(3 * time.Second)
	n.RunUntilIdle()
	expect(t, "abandoned partitions with a worker", abandoned(), 0)
	w.Disconnect()
	n.RunUntilIdle()
	n.Responses()
	expect(t, "abandoned partitions", abandoned(), 1)

	leave := func(topic *core.Topic) *proto.Error {
		return n.One(n.GroupRequest("g", &proto.DeleteOffsetsRequest{Group: "g", TopicID: topic.ID})).Err
	}
	shardtest.WantCode(t, leave(current), proto.CodeGroupNotEmpty)
	expect(t, "error", leave(old), nil)
	expect(t, "abandoned partitions after leaving", abandoned(), 0)
	for range 120 {
		n.Clock.Advance(5 * time.Second)
		n.RunUntilIdle()
	}
	expect(t, "log start", n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}).LogStartOffset, 5)
}

func TestAClassicGroupLeavesOnlyATopicThatItDoesNotSubscribeTo(t *testing.T) {
	n := newKafkaNode(t, 1)
	other := n.Create("other", 1)
	n.stable()
	shardtest.WantCode(t, n.One(n.GroupRequest("g", &proto.DeleteOffsetsRequest{Group: "g", TopicID: n.topic.ID})).Err,
		proto.CodeGroupNotEmpty)
	expect(t, "error", n.One(n.GroupRequest("g", &proto.DeleteOffsetsRequest{Group: "g", TopicID: other.ID})).Err, nil)
}
