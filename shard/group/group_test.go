package group_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func partitionsOf(a *proto.GroupAssignment) (list []uint32) {
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			list = append(list, p.Partition)
		}
	}
	return list
}

// A group's life cycle, with power losses in between: members are assigned partitions, one takes
// over durably, and the zombie is fenced.
func TestGroupSurvivesCrashes(t *testing.T) {
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			n := shardtest.New(t, shards)
			topic := n.Create("orders", 4)
			for i := range topic.Partitions {
				n.One(n.ProduceRequest(topic.Partitions[i].ID,
					shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
			}
			n.Groups()
			a := n.Join("g", "a", "", "orders")
			if got := partitionsOf(&a.Assignment); !slices.Equal(got, []uint32{0, 1, 2, 3}) ||
				!a.Assignment.Settled {
				t.Fatalf("the only member has %v", a.Assignment)
			}
			epoch := a.Assignment.Topics[0].Partitions[0].OwnerEpoch
			for i := range topic.Partitions {
				if s := n.MustCommittedOffset(topic.Partitions[i].ID,
					mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g",
						Owner: epoch}); s.Offset != -1 || s.Owner != epoch {
					t.Fatalf("taken over: %+v", s)
				}
				n.MustCommittedOffset(topic.Partitions[i].ID,
					mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: epoch,
						Offset: int64(3 + i), LastEpoch: 1, Metadata: "here"})
			}
			b := n.Join("g", "b", "", "orders")
			if len(b.Assignment.Topics) != 0 || b.Assignment.Settled {
				t.Fatalf("who joins is given %+v before anybody gave something up", b.Assignment)
			}
			n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			revoking, err := n.Heartbeat("g", "a", a.MemberEpoch, a.Assignment.Version)
			if err != nil {
				t.Fatal(err)
			}
			kept := partitionsOf(revoking.Assignment)
			if len(kept) != 2 {
				t.Fatalf("after the power cut a is told %+v", revoking.Assignment)
			}
			if _, err := n.Heartbeat("g", "a", a.MemberEpoch, revoking.Assignment.Version); err != nil {
				t.Fatal(err)
			}
			n.Crash(2, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			given, err := n.Heartbeat("g", "b", b.MemberEpoch, b.Assignment.Version)
			if err != nil {
				t.Fatal(err)
			}
			got := partitionsOf(given.Assignment)
			if len(got) != 2 || slices.Contains(kept, got[0]) || slices.Contains(kept, got[1]) ||
				!given.Assignment.Settled {
				t.Fatalf("b has %v, a keeps %v", got, kept)
			}
			moved := topic.Partitions[got[0]].ID
			owner := given.Assignment.Topics[0].Partitions[0].OwnerEpoch
			s := n.MustCommittedOffset(moved, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: owner})
			if s.Offset != int64(3+got[0]) || s.Metadata != "here" || s.LastEpoch != 1 {
				t.Fatalf("b goes on at %+v, a has committed %d", s, 3+got[0])
			}
			n.Crash(3, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			_, stale := n.CommittedOffset(moved, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g",
				Owner: epoch, Offset: 9})
			shardtest.WantCode(t, stale, proto.CodeStaleEpoch)
			if s := n.MustCommittedOffset(moved, mail.CommittedOffset{Group: "g"}); s.Offset != int64(3+got[0]) ||
				s.Owner != owner {
				t.Fatalf("the zombie has moved it: %+v", s)
			}
			n.Stop()
			n.Restart(n.Disks[0].Dir.FS)
			if s := n.MustCommittedOffset(moved, mail.CommittedOffset{Group: "g"}); s.Offset != int64(3+got[0]) ||
				s.Owner != owner {
				t.Fatalf("after a clean stop: %+v", s)
			}
		})
	}
}
