package group_test

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// knows returns the number of groups that a partition has state for.
func knows(n *shardtest.Node, id core.PartitionID) int {
	p := n.Owner(id).Parts(id)
	if p.Offsets.Writes != 0 {
		n.T.Errorf("%d writes wait", p.Offsets.Writes)
	}
	return p.Offsets.Table.Groups()
}

// A takeover or seek that arrives after its group was deleted leaves no state, so a recreated group
// does not start from it.
func TestLateTakeoverLeavesNoState(t *testing.T) {
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			n := shardtest.New(t, shards)
			topic := n.Create("orders", 4)
			n.Groups()
			var epoch int64
			for i := range topic.Partitions {
				n.One(n.ProduceRequest(topic.Partitions[i].ID,
					shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
			}
			for _, g := range []string{"g", "stays"} {
				a := n.Join(g, "a", "", "orders")
				epoch = a.Assignment.Topics[0].Partitions[0].OwnerEpoch
				for i := range topic.Partitions {
					n.Own(topic.Partitions[i].ID, g, epoch)
				}
				if g == "stays" {
					continue
				}
				for _, m := range []proto.Message{&proto.LeaveGroupRequest{Group: g, MemberID: "a",
					MemberEpoch: a.MemberEpoch}, &proto.DeleteGroupRequest{Group: g}} {
					if r := n.One(n.GroupRequest(g, m)); r.Err != nil {
						t.Fatal(r.Err)
					}
				}
			}
			for i := range topic.Partitions {
				id := topic.Partitions[i].ID
				n.Own(id, "g", epoch)
				n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: epoch + 1,
					Offset: 5})
				n.RunUntilIdle()
				if known := knows(n, id); known != 1 {
					t.Errorf("partition %d knows %d groups, and there is one", i, known)
				}
				if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "stays"}); s.Owner < 0 {
					t.Errorf("partition %d has forgotten a group that is there", i)
				}
			}
		})
	}
}

// A late request to delete an old group's offsets does not affect a new group with the same name,
// even while the new group is taking over the partition.
func TestLateClaimLeavesANewGroupAlone(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	m := n.Machines[0]
	deleteOffsets := func(owner int64) {
		m.Message(shardtest.WithOwnerEpoch(owner, &mail.Message{Kind: mail.MessageDeleteOffsets,
			From: m.Address(), RequestID: 1, Group: "g"}))
	}
	n.Own(id, "g", 4)
	own := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 9}}
	n.Send(&own) // it is pending
	deleteOffsets(4)
	n.RunUntilIdle()
	n.Responses()
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Owner != 9 {
		t.Fatalf("the new owner was forgotten: %+v", s)
	}
	deleteOffsets(4)
	n.RunUntilIdle()
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Group: "g"}); s.Owner != 9 {
		t.Fatalf("the new owner was forgotten: %+v", s)
	}
	deleteOffsets(9)
	n.RunUntilIdle()
	if knows(n, id) != 0 {
		t.Error("what belongs to no group is kept")
	}
}
