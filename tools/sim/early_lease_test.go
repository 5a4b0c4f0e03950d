package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// workerScene is a queue with three replicas, and a worker that settles nothing.
type workerScene struct {
	*repairScene
	owner     int64
	delivered []string // "offset/attempt"
}

func withWorkerScene(t *testing.T, test func(*workerScene)) {
	withRepairScene(t, 3, func(r *repairScene) {
		s := &workerScene{repairScene: r}
		s.Admin.Leased = func(_ *client.Conn, _ uint64, m *proto.LeasedPush) {
			for _, lease := range m.Leases {
				for offset := lease.BaseOffset; offset < lease.NextOffset; offset++ {
					s.delivered = append(s.delivered, fmt.Sprint(offset, "/", lease.Attempt))
				}
			}
		}
		member := &client.GroupMember{Client: s.NewClient("member"), Topic: s.topic, Version: -1,
			Assigned: func(epochs []int64) { s.owner = epochs[0] },
			Join: proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue, MemberID: "m",
				SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 30_000, Topics: []string{s.topic.Name}}}
		s.Every(60e6, func() bool { member.Beat(); return true })
		s.wait("an assignment", func() bool { return s.owner != 0 })
		s.lease()
		test(s)
	})
}

// lease subscribes at the current leader.
func (s *workerScene) lease() {
	r := s.call(s.replicas()[0], &proto.LeaseRequest{Group: "g", MemberID: "m", CreditRecords: 100,
		Add: []proto.LeasePartition{{TopicID: s.topic.ID, LeaderEpoch: -1, OwnerEpoch: s.owner}}})
	if errs := r.(*proto.LeaseResponse).Errors; len(errs) > 0 {
		s.t.Fatalf("the lease failed: %+v", errs)
	}
	s.Sleep(100e6)
}

func (s *workerScene) job() proto.Message {
	s.Builder.Reset(proto.CodecNone)
	s.AppendRecord(&proto.Record{Timestamp: s.Clock.Now() / 1e6, Value: []byte("job")})
	return s.produceRequest(s.BuildBatch())
}

// isolate cuts a node off from the others, but not from its clients.
func (s *workerScene) isolate(n *world.Node) {
	for _, other := range s.Nodes {
		if other != n {
			s.Cut(n, other, 60e9)
			s.Cut(other, n, 60e9)
		}
	}
}

func (s *workerScene) wantDelivered(want ...string) {
	s.t.Helper()
	s.Sleep(3e9)
	if !slices.Equal(s.delivered, want) {
		s.t.Fatalf("the worker got %v, want %v", s.delivered, want)
	}
}

// The leader is cut off as soon as the producer has its ack, so a second commit is impossible. It then
// leases another job, which it can't commit.
func TestAJobAndItsLeaseAreReplicatedTogether(t *testing.T) {
	withWorkerScene(t, func(s *workerScene) {
		leader := s.replicas()[0]
		s.Network.DelayMax = 20e6 // much slower than the client's connection
		s.call(leader, s.job())
		s.isolate(leader)
		s.Admin.ConnTo(leader).Request(s.job(), func(proto.Message, *proto.Error) {})
		s.wantDelivered("0/1")

		s.wait("a new leader", func() bool { return s.replicas()[0] != leader })
		s.Sleep(2e9)
		s.lease()
		s.wantDelivered("0/1", "0/2")
		s.call(s.replicas()[0], s.job())
		s.wantDelivered("0/1", "0/2", "1/1")
	})
}
