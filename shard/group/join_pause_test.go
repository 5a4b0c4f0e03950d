package group_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// forceFence removes the members of group g and returns the epoch for seeks.
func (n *kafkaNode) forceFence() int64 {
	n.T.Helper()
	a := n.One(n.GroupRequest("g", &proto.FenceGroupRequest{Group: "g", Force: true}))
	if a.Err != nil {
		n.T.Fatal(a.Err)
	}
	return a.Body.(*proto.FenceGroupResponse).Epoch
}

func (n *kafkaNode) seek(partition int, epoch int64) {
	n.T.Helper()
	n.MustCommittedOffset(n.topic.Partitions[partition].ID,
		mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: epoch, LastEpoch: -1})
	n.RunUntilIdle()
}

func (n *kafkaNode) nativeJoin(kind proto.GroupKind) mail.Request {
	return n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: kind, MemberID: "a",
		SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 10_000, Topics: []string{"orders"}})
}

// A removed member cannot rejoin and claim a partition before a slow client has reset all offsets.
func TestForcedResetKeepsMembersOutUntilItIsDone(t *testing.T) {
	topics := []string{"orders"}
	for name, join := range map[string]func(*kafkaNode) mail.Request{
		"consumer group": func(n *kafkaNode) mail.Request { return n.nativeJoin(proto.GroupKindStream) },
		"queue group":    func(n *kafkaNode) mail.Request { return n.nativeJoin(proto.GroupKindQueue) },
		"Kafka classic":  func(n *kafkaNode) mail.Request { return n.request("a", joinRequest("", "range")) },
		"Kafka consumer": func(n *kafkaNode) mail.Request {
			return n.request("", &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "a",
				RebalanceTimeoutMillis: 10_000, SubscribedTopicNames: topics})
		},
		"Kafka share": func(n *kafkaNode) mail.Request {
			return n.request("", &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a",
				SubscribedTopicNames: topics})
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newKafkaNode(t, 2)
			if err := n.One(join(n)).Err; err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second fence finds no members, as when several topics are reset
				epoch := n.forceFence()
				for partition := range n.topic.Partitions {
					n.pass(1500 * time.Millisecond)
					shardtest.WantCode(t, n.One(join(n)).Err, proto.CodePartitionUnavailable)
					n.seek(partition, epoch)
				}
				n.pass(1500 * time.Millisecond)
			}
			n.pass(500 * time.Millisecond)
			if err := n.One(join(n)).Err; err != nil {
				t.Errorf("joining 2 seconds after the last seek: %v", err)
			}
		})
	}
}

func TestSlowFenceKeepsMembersOut(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.Join("g", "a", "", "orders")
	n.Send(new(n.GroupRequest("g", &proto.FenceGroupRequest{Group: "g", Force: true})))
	n.Clock.Advance(3 * time.Second) // before the group's record is durable
	n.RunUntilIdle()
	if responses := n.Responses(); len(responses) != 1 || responses[0].Err != nil {
		t.Fatalf("the fence got %+v", responses)
	}
	shardtest.WantCode(t, n.One(n.nativeJoin(proto.GroupKindStream)).Err,
		proto.CodePartitionUnavailable)
}

func TestFenceOfAnEmptyGroupDoesNotDelayJoins(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.seek(0, n.forceFence())
	n.Join("g", "a", "", "orders")
}

func TestSeeksCannotKeepMembersOutForever(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.Join("g", "a", "", "orders")
	epoch := n.forceFence()
	for i := range int64(30) {
		n.seek(0, epoch+i)
		shardtest.WantCode(t, n.One(n.nativeJoin(proto.GroupKindStream)).Err,
			proto.CodePartitionUnavailable)
		n.pass(time.Second)
	}
	n.Join("g", "a", "", "orders")
}
