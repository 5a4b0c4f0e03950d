package group_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// blockUntil drops one kind of message, as a shard with an offline partition does. It returns once
// trigger has caused such a message.
func (n *kafkaNode) blockUntil(kind mail.MessageKind, trigger func()) {
	dropped := false
	n.Intercept = func(m *mail.Message) bool {
		dropped = dropped || m.Kind == kind
		return m.Kind == kind
	}
	trigger()
	n.Until("a dropped message", func() bool { return dropped })
}

// blockedDeletion commits offset 7, and starts a deletion that stops at a message. It returns the request's ID.
func (n *kafkaNode) blockedDeletion(kind mail.MessageKind) uint64 {
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	r := n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})
	n.blockUntil(kind, func() { n.Send(&r) })
	return r.ID
}

func TestAJoinCancelsADeletionThatWaitsForAPartition(t *testing.T) {
	n := newKafkaNode(t, 2)
	id := n.blockedDeletion(mail.MessageFindOffsets)
	n.stable()
	shardtest.WantCode(t, n.responses[id].Err, proto.CodePartitionUnavailable)
	n.Intercept = nil
	n.pass(3 * time.Second)
	expect(t, "heartbeat", n.beat("a", 1), 0)
	expect(t, "committed", n.committed(), 7)
}

// A consumer that assigns its own partitions, as Flink does, commits to a group without members.
func TestACommitCancelsAnExpiryThatWaitsForAPartition(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	n.blockUntil(mail.MessageFindOffsets, func() { n.Clock.Advance(n.Machines[0].Options.OffsetsRetention + time.Hour) })
	expect(t, "commit", n.offsets(mail.OffsetsCommit, "", -1, 8)[0].Code, proto.CodeNone)
	n.Intercept = nil
	n.pass(2 * time.Minute)
	expect(t, "committed", n.committed(), 8)
}

func TestADeletionTimesOutWhileANodeIsDown(t *testing.T) {
	n := newKafkaNode(t, 2)
	if n.Machines[0].Options.Cluster == nil {
		t.Skip("only a cluster has offline partitions")
	}
	n.blockedDeletion(mail.MessageFindOffsets)
	n.pass(6 * time.Second)
	expect(t, "responses while all nodes are up", len(n.Responses()), 0)
	for range 100 { // each of the metadata's ticks marks the node as reachable again
		n.Machines[0].Ports.Members.SetUnreachable([]core.NodeID{n.View.Brokers()[0].ID})
		n.Clock.Advance(10 * time.Millisecond)
		n.RunUntilIdle()
	}
	n.Machines[0].Ports.Members.SetUnreachable(nil)
	got := n.Responses()
	if len(got) != 1 {
		t.Fatalf("got %+v, want one response", got)
	}
	shardtest.WantCode(t, got[0].Err, proto.CodePartitionUnavailable)
	n.Intercept = nil
	n.pass(3 * time.Second)
	expect(t, "committed", n.committed(), 7)
	expect(t, "next deletion", n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
}

func TestADeletionCannotBeCanceledOnceItDeletesOffsets(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.blockedDeletion(mail.MessageDeleteOffsets)
	n.pass(6 * time.Second)
	shardtest.WantCode(t, n.One(n.request("a", joinRequest("", "range"))).Err, proto.CodePartitionUnavailable)
	n.Intercept = nil
	n.Until("the end of the deletion", func() bool { return len(n.Responses()) == 1 })
	expect(t, "committed", n.committed(), -1)
}

type readsNothing struct{}

func (readsNothing) ReadsTopic(string) bool { return false }

// whileOffline sends a request for group g while the only node counts as down, so that all partitions are offline.
func (n *kafkaNode) whileOffline(m proto.Message, readable mail.TopicAccess) mail.Response {
	if !shardtest.Clustered() {
		n.T.Skip("only a cluster has offline partitions")
	}
	members, r := n.Machines[0].Ports.Members, n.GroupRequest("g", m)
	r.Body.(*mail.GroupCommand).Readable = readable
	members.SetUnreachable([]core.NodeID{n.View.Brokers()[0].ID})
	defer members.SetUnreachable(nil)
	return n.One(r)
}

func TestADeletionNamesAnOfflinePartition(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.Create("a-topic-of-others", 1)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	for readable, named := range map[mail.TopicAccess]bool{nil: true, readsNothing{}: false} {
		err := n.whileOffline(&proto.DeleteGroupRequest{Group: "g"}, readable).Err
		shardtest.WantCode(t, err, proto.CodePartitionUnavailable)
		expect(t, "the partition is named in "+err.Text, strings.Contains(err.Text, `topic "orders" partition 0`), named)
	}
	expect(t, "committed", n.committed(), 7)
}

func TestAGroupRemembersTheTopicOfAResetAfterACrash(t *testing.T) {
	for turns := range 100 { // until the earliest crash that keeps the reset
		n := newSplitNode(t)
		reset := &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: n.fenceEpoch()}
		// The crash loses the report that follows the write.
		n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageFindGroup || m.Kind == mail.MessageTakeover }
		n.Send(&mail.Request{Kind: mail.RequestGroupOffset, Partition: n.topic.Partitions[0].ID, LeaderEpoch: -1, Body: reset})
		for range turns {
			n.Turn()
		}
		n.Responses()
		shardtest.PowerLoss(n.Node)
		if n.committed() == 0 {
			shardtest.WantCode(t, n.whileOffline(&proto.DeleteGroupRequest{Group: "g"}, nil).Err, proto.CodePartitionUnavailable)
			expect(t, "the deletion once the partition is back", n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err, nil)
			expect(t, "the offset", n.committed(), -1)
			return
		}
	}
	t.Fatal("the reset was never stored")
}

func TestLeavingATopicNamesAnOfflinePartition(t *testing.T) {
	n := newKafkaNode(t, 2)
	unused := n.Create("unused", 1)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	err := n.whileOffline(&proto.DeleteOffsetsRequest{Group: "g", TopicID: n.topic.ID}, nil).Err
	shardtest.WantCode(t, err, proto.CodePartitionUnavailable)
	expect(t, "the partition is named in "+err.Text, strings.Contains(err.Text, "partition 0 is offline"), true)
	expect(t, "error for an unused topic", n.whileOffline(&proto.DeleteOffsetsRequest{Group: "g", TopicID: unused.ID}, nil).Err, nil)
}

func TestADescriptionReportsOnlyTopicsThatTheGroupNeverUsed(t *testing.T) {
	n := newKafkaNode(t, 2)
	unused := n.Create("unused", 1)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	request := &proto.DescribeGroupRequest{Group: "g", CheckTopics: [][16]byte{n.topic.ID, unused.ID, {9}}}
	var want [][16]byte
	if shardtest.Clustered() { // a standalone broker doesn't record a group's topics
		want = append(want, unused.ID)
	}
	if got := n.One(n.GroupRequest("g", request)).Body.(*proto.DescribeGroupResponse).UnusedTopics; !slices.Equal(got, want) {
		t.Errorf("got the unused topics %v, want %v", got, want)
	}
}
