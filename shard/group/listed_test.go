package group_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAQueueGroupThatAllItsTopicsRejectIsNotCreated(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.Create("emails", 1, "queue.groups", "senders")
	join := func(topics ...string) *proto.Error {
		return n.One(n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue, MemberID: "a",
			SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 10_000, Topics: topics})).Err
	}
	shardtest.WantCode(t, join("emails"), proto.CodeInvalidRequest)
	shardtest.WantCode(t, n.One(n.request("", &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a",
		SubscribedTopicNames: []string{"emails"}})).Err, proto.CodeInvalidRequest)
	shardtest.WantCode(t, n.One(n.GroupRequest("g", &proto.DescribeGroupRequest{Group: "g"})).Err, proto.CodeUnknownGroup)
	if err := join("emails", "orders"); err != nil {
		t.Errorf("joining with a topic that allows the group: %v", err)
	}
}
