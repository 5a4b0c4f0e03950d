package group_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// joinQueue makes a member of a queue group.
func joinQueue(n *shardtest.Node, group, member string, topics ...string) (*proto.JoinGroupResponse,
	*proto.Error) {
	n.T.Helper()
	a := n.One(n.GroupRequest(group, &proto.JoinGroupRequest{
		Group: group, Kind: proto.GroupKindQueue, MemberID: member, SessionTimeoutMs: 10_000,
		RebalanceTimeoutMs: 20_000, Topics: topics,
	}))
	if a.Err != nil {
		return nil, a.Err
	}
	return a.Body.(*proto.JoinGroupResponse), nil
}

// Every member of a queue group gets every partition under its member epoch, and a new member
// revokes nothing.
func TestQueueGroupIsJoined(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 3)
	n.Groups()
	a, err := joinQueue(n, "q", "a", "orders")
	if err != nil {
		t.Fatal(err)
	}
	b, err := joinQueue(n, "q", "b", "orders")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []*proto.JoinGroupResponse{a, b} {
		if len(m.Assignment.Topics) != 1 || len(m.Assignment.Topics[0].Partitions) != 3 ||
			!m.Assignment.Settled {
			t.Fatalf("assigned: %+v", m.Assignment)
		}
		for _, p := range m.Assignment.Topics[0].Partitions {
			if p.OwnerEpoch != m.MemberEpoch {
				t.Errorf("partition %d is assigned under epoch %d, want that of the membership, %d",
					p.Partition, p.OwnerEpoch, m.MemberEpoch)
			}
		}
	}
	if a.MemberEpoch >= b.MemberEpoch {
		t.Errorf("epochs %d and %d do not rise", a.MemberEpoch, b.MemberEpoch)
	}
	beat, err := n.Heartbeat("q", "a", a.MemberEpoch, a.Assignment.Version)
	if err != nil || beat.Assignment != nil {
		t.Errorf("the first member is told of %+v, %v", beat, err)
	}
	d := n.One(n.GroupRequest("q",
		&proto.DescribeGroupRequest{Group: "q"})).Body.(*proto.DescribeGroupResponse)
	if d.Kind != proto.GroupKindQueue || d.State != proto.GroupStateSettled || len(d.Members) != 2 {
		t.Errorf("described as %+v", d)
	}
	a2 := n.One(n.GroupRequest("q", &proto.JoinGroupRequest{Group: "q", MemberID: "c",
		SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 20_000, Topics: []string{"orders"}}))
	shardtest.WantCode(t, a2.Err, proto.CodeGroupKindMismatch)
	n.Join("s", "a", "", "orders")
	_, err = joinQueue(n, "s", "b", "orders")
	shardtest.WantCode(t, err, proto.CodeGroupKindMismatch)
}
