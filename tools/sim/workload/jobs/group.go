package jobs

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// group is a queue group in one partition, with one worker at a time. The values of its jobs are numbers.
type group struct {
	*client.Client
	log    *client.History
	name   string
	onJob  func(number int, offset int64, attempt uint32)
	onTick func()

	workers int                 // workers started so far
	member  *client.GroupMember // nil without a worker
	owner   int64
	on      *client.Conn // nil without a subscription
	started bool         // the worker's LEASE was answered
}

func newGroup(log *client.History, name string, onJob func(int, int64, uint32), onTick func()) *group {
	g := &group{Client: log.Cluster.NewClient(name), log: log, name: name, onJob: onJob, onTick: onTick}
	g.Leased = g.take
	return g
}

func (g *group) startWorker() {
	g.workers++
	t := g.log.Topic
	m := &client.GroupMember{Client: g.NewClient("member"), Topic: t, Version: -1,
		Assigned: func(epochs []int64) { g.owner = epochs[0] },
		Join: proto.JoinGroupRequest{Group: g.name, Kind: proto.GroupKindQueue,
			MemberID: fmt.Sprint("m", g.workers), SessionTimeoutMs: jobSessionMillis,
			RebalanceTimeoutMs: jobSessionMillis, Topics: []string{t.Name}}}
	g.member, g.owner, g.started = m, 0, false
	g.Every(60e6, func() bool {
		if g.member == m {
			m.Beat()
			g.onTick()
			g.lease()
		}
		return g.member == m
	})
	g.Await(world.HealTime, func() string {
		if !g.started {
			return fmt.Sprintf("group %s leases nothing; last error: %v", g.name, g.log.LastError)
		}
		return ""
	})
}

// stopWorker leaves the group, which starts the time after which an empty group may expire.
func (g *group) stopWorker() {
	m, left, asking := g.member, false, false
	if g.member = nil; g.on != nil {
		g.on.Abandon()
	}
	g.Await(world.HealTime, func() string {
		if left {
			return ""
		}
		if p := m.Coordinator(g.name); p != nil && !asking && !m.Busy {
			asking = true
			p.Request(&proto.LeaveGroupRequest{Group: g.name, MemberID: m.Join.MemberID,
				MemberEpoch: m.Epoch}, func(response proto.Message, e *proto.Error) {
				asking, left = false, response != nil || e != nil && e.Code == proto.CodeUnknownMember
				m.Refresh(client.GroupsTopic)
			})
		}
		return "the worker of group " + g.name + " does not leave"
	})
}

// lease subscribes from offset 0. A group that was forgotten would therefore rerun its jobs, or be
// told that they are gone.
func (g *group) lease() {
	if g.on != nil || g.owner == 0 {
		return
	}
	p := g.LeaderOf(g.log)
	if p == nil {
		return
	}
	g.on, p.Gone = p, func() { p.Gone, g.on = nil, nil }
	p.Request(&proto.LeaseRequest{Group: g.name, MemberID: g.member.Join.MemberID, CreditRecords: 1 << 20,
		Add: []proto.LeasePartition{{TopicID: g.log.Topic.ID, LeaderEpoch: -1,
			OwnerEpoch: g.owner}}}, func(m proto.Message, e *proto.Error) {
		if r, ok := m.(*proto.LeaseResponse); !ok {
			g.unsubscribe(e)
		} else if len(r.Errors) > 0 {
			g.unsubscribe(&r.Errors[0].Error)
		} else {
			g.started = true
		}
	})
}

func (g *group) unsubscribe(e *proto.Error) {
	if g.on != nil {
		g.HandleError(g.log, "a worker of group "+g.name, e)
		g.on.Abandon()
	}
}

func (g *group) take(_ *client.Conn, _ uint64, m *proto.LeasedPush) {
	if m.Error != nil {
		g.unsubscribe(m.Error)
		return
	}
	log := g.log
	log.EachBatch(m.Batches, func(b proto.Batch) {
		log.EachRecord(b, func(r *proto.Record) {
			for _, lease := range m.Leases {
				if lease.BaseOffset <= r.Offset && r.Offset < lease.NextOffset {
					g.onJob(int(binary.BigEndian.Uint64(r.Value)), r.Offset, lease.Attempt)
				}
			}
		})
	})
}

func (g *group) request(member string, r proto.SettledRange) *proto.SettleRequest {
	return &proto.SettleRequest{Group: g.name, MemberID: member, TopicID: g.log.Topic.ID,
		Ranges: []proto.SettledRange{r}}
}

// describe asks for the group's state until accept returns true.
func (g *group) describe(what string, from int64, accept func(*proto.QueuePartition) bool) {
	g.awaitLeader(what, &proto.DescribeQueueRequest{Group: g.name, RetryingFrom: from,
		RetryingMax: 100, Items: []proto.TopicPartition{{TopicID: g.log.Topic.ID}}},
		func(m proto.Message) bool {
			q := &m.(*proto.DescribeQueueResponse).Items[0]
			if q.Error.Failed() {
				g.Admin.HandleError(g.log, what, &q.Error)
			}
			return !q.Error.Failed() && accept(q)
		})
}

// victim returns the partition's leader or any node.
func (g *group) victim() *world.Node {
	if list := g.Admin.Leaders[g.log.Topic.Name]; len(list) > 0 && list[0].Leader != 0 && g.Chance(2) {
		return g.Nodes[list[0].Leader-1]
	}
	return world.Pick(g.World, g.Nodes...)
}

// awaitLeader repeats a request to the partition's leader, and waits until done accepts the response.
func (g *group) awaitLeader(what string, request proto.Message, done func(proto.Message) bool) {
	g.AskLeader(g.log, request, done)
	g.Await(world.HealTime, func() string {
		if g.Changes > 0 {
			return what
		}
		return ""
	})
}
