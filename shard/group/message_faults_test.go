package group_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Despite lost, duplicated and late messages, a deleted group leaves no state, even after a late
// takeover. Late messages do not affect the next group with that name.
func TestGroupsWithFaultyMessages(t *testing.T) {
	for seed := range uint64(20) {
		n := shardtest.New(t, 3)
		topic := n.Create("orders", 6)
		n.Groups()
		for _, p := range topic.Partitions {
			n.One(n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
		}
		n.Faults = shardtest.NewFaults(seed)
		known := func() (groups int) {
			for _, p := range topic.Partitions {
				if cs := n.Owner(p.ID).Parts(p.ID).Offsets; cs != nil {
					groups += cs.Table.Groups()
				}
			}
			return groups
		}
		command := func(m proto.Message) mail.Response {
			a := n.AskLossy(n.GroupRequest("g", m))
			if a.Err != nil {
				t.Fatalf("seed %d: %v", seed, a.Err)
			}
			return a
		}
		for round := range 2 {
			a := n.Join("g", "a", "", "orders")
			epoch := a.Assignment.Topics[0].Partitions[0].OwnerEpoch
			for _, p := range topic.Partitions {
				n.Own(p.ID, "g", epoch)
				n.MustCommittedOffset(p.ID, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: epoch,
					Offset: 4})
			}
			if n.Replay(); known() != 6 {
				t.Fatalf("seed %d, round %d: the group is known to %d partitions of 6", seed, round,
					known())
			}
			command(&proto.LeaveGroupRequest{Group: "g", MemberID: "a", MemberEpoch: a.MemberEpoch})
			command(&proto.DeleteGroupRequest{Group: "g"})
			if known() != 0 {
				t.Fatalf("seed %d: %d partitions know the deleted group", seed, known())
			}
			n.Own(topic.Partitions[round].ID, "g", epoch) // it was in flight
			n.Until("the end of a late claim", func() bool { return known() == 0 })
			n.Replay()
		}
		for i, m := range n.Machines {
			n.Until("the end of all questions", func() bool { return m.PendingRPCs() == 0 })
			if m.Parts(0).Progress.Busy() {
				t.Errorf("seed %d: shard %d has claims left", seed, i)
			}
		}
	}
}

// If the deletion of an offset is lost, it is retried, and the group remains until then.
func TestLostDeletionIsRetried(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 1)
	id := topic.Partitions[0].ID
	n.Groups()
	a := n.Join("g", "a", "", "orders")
	n.Own(id, "g", a.Assignment.Topics[0].Partitions[0].OwnerEpoch)
	if r := n.One(n.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: "a",
		MemberEpoch: a.MemberEpoch})); r.Err != nil {
		t.Fatal(r.Err)
	}
	n.Held = true
	r := n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})
	n.Send(&r)
	for range 10 {
		n.Turn()
	}
	cs := n.Owner(id).Parts(id).Offsets
	if cs.Writes != 1 {
		t.Fatalf("%d entries wait for the disk", cs.Writes)
	}
	cs.Commits.Fail(proto.CodeStorageError.Errorf("lost"))
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 0 || cs.Table.Groups() != 1 {
		t.Fatalf("%+v, %d groups", got, cs.Table.Groups())
	}
	n.Until("the end of the deletion", func() bool { return cs.Table.Groups() == 0 })
	if got := n.Responses(); len(got) != 1 || got[0].Err != nil {
		t.Errorf("%+v", got)
	}
}
