package client

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	DeliveriesMax = 4
	leaseCredit   = 200
)

// QueueGroup tracks a queue group in one partition.
type QueueGroup struct {
	*History
	DeadLetters *Topic
	Jobs        map[int64]*Job
	Low         int64  // everything below is settled
	start       int64  // where it begins
	state       string // as it was last described
	Hold        proto.QueueHold
	Watcher     watcher // optional

	// Handle queues the outcomes of a lease, now or later. If nil, outcomes are random.
	Handle func(*Worker, proto.LeasedRange)
}

// watcher sees what the workers of a group do.
type watcher interface {
	Leased(*Worker, *Conn, proto.LeasedRange)
	// Settling may change an outcome that is about to be sent.
	Settling(*Worker, *Conn, *proto.SettledRange) (confirmed func())
}

// Job tracks the outcome of one record.
type Job struct {
	Attempts    []uint32 // in which it was delivered
	nacks       Nacks
	AckSent     bool
	endedIn     uint32 // the attempt in which an ack or a rejection took effect
	Acked       bool
	DeadLetters int
	Skipped     bool // the group's filter rejects it
}

// Worker leases from one partition, over a connection of its own.
type Worker struct {
	*Client
	Member       *GroupMember
	Group        *QueueGroup
	owner        int64
	on           *Conn // nil without a subscription
	subscription uint64
	SubscribedAt int64  // by the wall clock
	used         uint32 // credit used
	Work         []proto.SettledRange
}

func (c *Cluster) NewQueueGroup(t, deadLetters *Topic) {
	var groups []*QueueGroup
	for _, h := range t.Partitions {
		groups = append(groups, &QueueGroup{History: h, DeadLetters: deadLetters, Jobs: map[int64]*Job{}})
	}
	c.Queues = append(c.Queues, groups...)
	c.populate(t, proto.GroupKindQueue, func(m *GroupMember) func() {
		var workers []*Worker
		for _, g := range groups {
			w := &Worker{Client: c.NewClient("worker"), Member: m, Group: g}
			w.Leased, workers = w.take, append(workers, w)
		}
		m.Assigned = func(epochs []int64) {
			for i, w := range workers {
				w.owner = epochs[i]
			}
		}
		return func() {
			for _, w := range workers {
				w.settle()
				w.lease()
			}
		}
	})
	outsider := c.NewClient("outsider")
	c.Every(100e6, func() bool {
		world.Pick(c.World, groups...).describe(outsider)
		return true
	})
}

func (g *QueueGroup) Job(offset int64) *Job {
	if g.Jobs[offset] == nil {
		g.Jobs[offset] = &Job{}
	}
	return g.Jobs[offset]
}

// lease subscribes, gives credit, or leaves.
func (w *Worker) lease() {
	g, request := w.Group, &proto.LeaseRequest{Subscription: w.subscription, CreditRecords: w.used}
	switch {
	case w.owner == 0 || w.Member.gone:
		w.leave(nil)
		return
	case w.on == nil:
		if w.on = w.LeaderOf(g.History); w.on == nil {
			return
		}
		w.on.Gone = func() { w.on.Gone, w.on = nil, nil }
		request = &proto.LeaseRequest{Group: g.Topic.Group(), MemberID: w.Member.Join.MemberID,
			CreditRecords: leaseCredit, Add: []proto.LeasePartition{{TopicID: g.Topic.ID,
				Partition: g.Number, LeaderEpoch: -1, OwnerEpoch: w.owner, StartOffset: g.start}}}
	case w.used < leaseCredit/2 || !w.on.HasRoom(256):
		return
	}
	id := w.on.Request(request, func(m proto.Message, e *proto.Error) {
		if r, ok := m.(*proto.LeaseResponse); !ok {
			w.leave(e)
		} else if len(r.Errors) > 0 {
			w.leave(&r.Errors[0].Error)
		}
	})
	if w.used = 0; request.Subscription == 0 {
		w.subscription, w.SubscribedAt = id, w.Clock.Now()
	}
}

// leave ends the subscription. Records already leased are settled with the next leader.
func (w *Worker) leave(e *proto.Error) {
	if w.Group.Topic.Expires && e != nil && e.Offsets != nil { // the first records have expired
		w.Group.start, e = e.Offsets.Earliest, nil
	}
	if w.on != nil {
		w.HandleError(w.Group.History, "who leases", e)
		w.on.Abandon()
	}
}

func (w *Worker) take(p *Conn, _ uint64, m *proto.LeasedPush) {
	g := w.Group
	if m.Error != nil {
		w.leave(m.Error)
		return
	}
	g.EachBatch(m.Batches, func(b proto.Batch) { g.Observed(b) })
	for _, r := range m.Leases {
		if g.Watcher != nil {
			g.Watcher.Leased(w, p, r)
		}
		g.note("leased", p, r.BaseOffset, r.NextOffset, int64(r.Attempt))
		for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
			t := g.Job(offset)
			if slices.Contains(t.Attempts, r.Attempt) || r.Attempt > DeliveriesMax+t.nacks.Extra(r.Attempt) ||
				t.endedIn != 0 && r.Attempt > t.endedIn {
				g.Fail("duplicate: %v delivers record %d in attempt %d, after %+v", p.Node, offset,
					r.Attempt, *t)
			}
			t.Attempts = append(t.Attempts, r.Attempt)
			w.Count(CountLeased)
			w.used++
		}
		if !w.Healed && w.Chance(20) {
			continue // its lease runs out
		}
		if g.Handle != nil {
			g.Handle(w, r)
			continue
		}
		outcome := proto.SettlementAck
		if w.Chance(4) {
			outcome = world.Pick(w.World, proto.SettlementNack, proto.SettlementReject)
		}
		w.Work = append(w.Work, proto.SettledRange{BaseOffset: r.BaseOffset,
			NextOffset: r.NextOffset,
			Attempt:    r.Attempt, Outcome: outcome})
	}
}

// settle sends each outcome once.
func (w *Worker) settle() {
	g := w.Group
	for ; len(w.Work) > 0; w.Work = w.Work[1:] {
		p, r := w.LeaderOf(g.History), w.Work[0]
		if p == nil {
			return
		}
		confirmed := func() {}
		if g.Watcher != nil {
			confirmed = g.Watcher.Settling(w, p, &r)
		}
		for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
			t := g.Job(offset)
			t.AckSent = t.AckSent || r.Outcome == proto.SettlementAck
			t.nacks.Sent = t.nacks.Sent || r.Outcome == proto.SettlementNack
		}
		p.Request(&proto.SettleRequest{Group: g.Topic.Group(), MemberID: w.Member.Join.MemberID,
			TopicID: g.Topic.ID, Partition: g.Number, Ranges: []proto.SettledRange{r}},
			func(m proto.Message, _ *proto.Error) {
				if response, ok := m.(*proto.SettleResponse); !ok {
					w.Refresh(g.Topic.Name)
				} else if !response.Ranges[0].Error.Failed() {
					if confirmed(); r.Outcome == proto.SettlementNack {
						for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
							g.Job(offset).nacks.Confirm(r.Attempt)
						}
						return
					}
					g.note(r.Outcome.String(), p, r.BaseOffset, r.NextOffset, int64(r.Attempt))
					g.Ended(&r)
				}
			})
	}
}

func (g *QueueGroup) Ended(r *proto.SettledRange) {
	for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
		t := g.Job(offset)
		if t.endedIn != 0 || slices.Max(t.Attempts) > r.Attempt {
			g.Fail("%v in attempt %d takes effect for record %d, after %+v", r.Outcome, r.Attempt,
				offset, *t)
		}
		t.endedIn, t.Acked = r.Attempt, r.Outcome == proto.SettlementAck
		g.Cluster.Count(CountSettled)
	}
}

func (g *QueueGroup) describe(k *Client) {
	p := k.LeaderOf(g.History)
	if p == nil {
		return
	}
	p.Request(&proto.DescribeQueueRequest{Group: g.Topic.Group(), Items: []proto.TopicPartition{{
		TopicID: g.Topic.ID, Partition: g.Number}}}, func(m proto.Message, _ *proto.Error) {
		if r, ok := m.(*proto.DescribeQueueResponse); ok && !r.Items[0].Error.Failed() {
			q := &r.Items[0]
			g.Hold = q.Hold
			g.Low, g.state = q.LowOffset, fmt.Sprintf("%d leased, %d delayed, %d dying, %d dead",
				q.Leased, q.Delayed, q.Dying, q.Dead)
		} else {
			k.Refresh(g.Topic.Name)
		}
	})
}

// Missing describes the group's unfinished work.
func (g *QueueGroup) Missing() string {
	if g.Low < g.End {
		return fmt.Sprintf("the queue group of %v has settled %d of %d: %s; last error: %v",
			g.History,
			g.Low, g.End, g.state, g.LastError)
	}
	return ""
}

// DeadLetterConsumer counts the dead letters of the partition.
func (g *QueueGroup) DeadLetterConsumer() *Consumer {
	r := g.Cluster.NewConsumer(g.DeadLetters.Partitions[int(g.Number)%len(g.DeadLetters.Partitions)])
	r.Take = func(b proto.Batch) {
		g.EachRecord(b, func(deadLetter *proto.Record) {
			if from, err := deadletter.ParseProvenance(deadLetter.Headers); err != nil {
				g.Fail("dead letter %d has no provenance: %v", deadLetter.Offset, err)
			} else if uint32(from.Partition) == g.Number {
				g.Cluster.Count(CountDeadLetters)
				g.Job(from.Offset).DeadLetters++
			}
		})
	}
	return r
}

// AuditJobs checks that every record was acked or dead-lettered, once, unless it is not a job.
func (g *QueueGroup) AuditJobs() {
	for offset := range g.End {
		switch t := g.Job(offset); {
		case t.Skipped:
			if len(t.Attempts)+t.DeadLetters > 0 {
				g.Fail("record %d does not match the filter, but was treated as a job: %+v", offset, *t)
			}
		case t.DeadLetters > 1 || t.DeadLetters > 0 && t.Acked:
			g.Fail("duplicate: record %d has ended more than once: %+v", offset, *t)
		case t.DeadLetters == 0 && (!t.AckSent || t.endedIn != 0 && !t.Acked):
			g.Fail("lost: record %d is neither acked nor a dead letter: %+v", offset, *t)
		}
	}
}
