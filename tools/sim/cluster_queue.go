package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

const (
	deliveriesMax = 4
	leaseCredit   = 200
)

// workGroup tracks a queue group in one partition.
type workGroup struct {
	*history
	letters *clusterTopic
	tasks   map[int64]*task
	low     int64  // everything below is settled
	start   int64  // where it begins
	unread  bool   // a failed read of the only replica made records dead
	state   string // as it was last described
	hold    proto.QueueHold
	watcher watcher // optional

	// handle queues the outcomes of a lease, now or later. If nil, outcomes are random.
	handle func(*worker, proto.LeasedRange)
}

// watcher sees what the workers of a group do.
type watcher interface {
	leased(*worker, *peer, proto.LeasedRange)
	// settling may change an outcome that is about to be sent.
	settling(*worker, *peer, *proto.SettledRange) (confirmed func())
}

// task tracks the outcome of one record.
type task struct {
	attempts []uint32 // in which it was delivered
	ackSent  bool
	endedIn  uint32 // the attempt in which an ack or a rejection took effect
	acked    bool
	letters  int
}

// worker leases from one partition, over a connection of its own.
type worker struct {
	*client
	member       *groupMember
	group        *workGroup
	owner        int64
	on           *peer // nil without a subscription
	subscription uint64
	subscribedAt int64  // by the wall clock
	used         uint32 // credit used
	work         []proto.SettledRange
}

func (c *cluster) newWorkGroup(t, letters *clusterTopic) {
	var groups []*workGroup
	for _, h := range t.partitions {
		groups = append(groups, &workGroup{history: h, letters: letters, tasks: map[int64]*task{}})
	}
	c.queues = append(c.queues, groups...)
	c.populate(t, proto.GroupKindQueue, func(m *groupMember) func() {
		var workers []*worker
		for _, g := range groups {
			w := &worker{client: c.newClient("worker"), member: m, group: g}
			w.leased, workers = w.take, append(workers, w)
		}
		m.assigned = func(epochs []int64) {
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
	outsider := c.newClient("outsider")
	c.every(100e6, func() bool {
		pick(c.world, groups...).describe(outsider)
		return true
	})
}

func (g *workGroup) task(offset int64) *task {
	if g.tasks[offset] == nil {
		g.tasks[offset] = &task{}
	}
	return g.tasks[offset]
}

// lease subscribes, gives credit, or leaves.
func (w *worker) lease() {
	g, request := w.group, &proto.LeaseRequest{Subscription: w.subscription, CreditRecords: w.used}
	switch {
	case w.owner == 0 || w.member.gone:
		w.leave(nil)
		return
	case w.on == nil:
		if w.on = w.leaderOf(g.history); w.on == nil {
			return
		}
		w.on.gone = func() { w.on.gone, w.on = nil, nil }
		request = &proto.LeaseRequest{Group: g.topic.group(), MemberID: w.member.join.MemberID,
			CreditRecords: leaseCredit, Add: []proto.LeasePartition{{TopicID: g.topic.id,
				Partition: g.number, LeaderEpoch: -1, OwnerEpoch: w.owner, StartOffset: g.start}}}
	case w.used < leaseCredit/2 || !w.on.room(256):
		return
	}
	id := w.on.ask(request, func(m proto.Message, e *proto.Error) {
		if r, ok := m.(*proto.LeaseResponse); !ok {
			w.leave(e)
		} else if len(r.Errors) > 0 {
			w.leave(&r.Errors[0].Error)
		}
	})
	if w.used = 0; request.Subscription == 0 {
		w.subscription, w.subscribedAt = id, w.clock.Now()
	}
}

// leave ends the subscription. Records already leased are settled with the next leader.
func (w *worker) leave(e *proto.Error) {
	if w.attributes && e != nil && e.Offsets != nil { // the first records have expired
		w.group.start, e = e.Offsets.Earliest, nil
	}
	if w.on != nil {
		w.missed(w.group.history, "who leases", e)
		w.on.abandon()
	}
}

func (w *worker) take(p *peer, _ uint64, m *proto.LeasedPush) {
	g := w.group
	if m.Error != nil {
		w.leave(m.Error)
		return
	}
	g.eachBatch(m.Batches, func(b proto.Batch) { g.shown(b) })
	for _, r := range m.Leases {
		if g.watcher != nil {
			g.watcher.leased(w, p, r)
		}
		g.note("leased", p, r.BaseOffset, r.NextOffset, int64(r.Attempt))
		for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
			t := g.task(offset)
			if slices.Contains(t.attempts, r.Attempt) || r.Attempt > deliveriesMax ||
				t.endedIn != 0 && r.Attempt > t.endedIn {
				g.fail("duplicate: %v delivers record %d in attempt %d, after %+v", p.node, offset,
					r.Attempt, *t)
			}
			t.attempts = append(t.attempts, r.Attempt)
			w.counts.leased++
			w.used++
		}
		if !w.healed && w.chance(20) {
			continue // its lease runs out
		}
		if g.handle != nil {
			g.handle(w, r)
			continue
		}
		outcome := proto.SettlementAck
		if w.chance(4) {
			outcome = pick(w.world, proto.SettlementNack, proto.SettlementReject)
		}
		w.work = append(w.work, proto.SettledRange{BaseOffset: r.BaseOffset,
			NextOffset: r.NextOffset,
			Attempt:    r.Attempt, Outcome: outcome})
	}
}

// settle sends each outcome once.
func (w *worker) settle() {
	g := w.group
	for ; len(w.work) > 0; w.work = w.work[1:] {
		p, r := w.leaderOf(g.history), w.work[0]
		if p == nil {
			return
		}
		confirmed := func() {}
		if g.watcher != nil {
			confirmed = g.watcher.settling(w, p, &r)
		}
		for offset := r.BaseOffset; offset < r.NextOffset &&
			r.Outcome == proto.SettlementAck; offset++ {
			g.task(offset).ackSent = true
		}
		p.ask(&proto.SettleRequest{Group: g.topic.group(), MemberID: w.member.join.MemberID,
			TopicID: g.topic.id, Partition: g.number, Ranges: []proto.SettledRange{r}},
			func(m proto.Message, _ *proto.Error) {
				if answer, ok := m.(*proto.SettleResponse); !ok {
					w.refresh(g.topic.name)
				} else if !answer.Ranges[0].Error.Failed() {
					if confirmed(); r.Outcome == proto.SettlementNack {
						return
					}
					g.note(r.Outcome.String(), p, r.BaseOffset, r.NextOffset, int64(r.Attempt))
					g.ended(&r)
				}
			})
	}
}

func (g *workGroup) ended(r *proto.SettledRange) {
	for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
		t := g.task(offset)
		if t.endedIn != 0 || slices.Max(t.attempts) > r.Attempt {
			g.fail("%v in attempt %d takes effect for record %d, after %+v", r.Outcome, r.Attempt,
				offset, *t)
		}
		t.endedIn, t.acked = r.Attempt, r.Outcome == proto.SettlementAck
		g.cluster.counts.settled++
	}
}

func (g *workGroup) describe(k *client) {
	p := k.leaderOf(g.history)
	if p == nil {
		return
	}
	p.ask(&proto.DescribeQueueRequest{Group: g.topic.group(), Items: []proto.TopicPartition{{
		TopicID: g.topic.id, Partition: g.number}}}, func(m proto.Message, _ *proto.Error) {
		if r, ok := m.(*proto.DescribeQueueResponse); ok && !r.Items[0].Error.Failed() {
			q := &r.Items[0]
			g.hold = q.Hold
			g.unread = q.Dead > 0 && k.plan.diskFaults && g.topic.factor == 1
			g.low, g.state = q.LowOffset, fmt.Sprintf("%d leased, %d delayed, %d dying, %d dead",
				q.Leased, q.Delayed, q.Dying, q.Dead)
		} else {
			k.refresh(g.topic.name)
		}
	})
}

// missing describes the group's unfinished work.
func (g *workGroup) missing() string {
	if g.low < g.end && !g.unread {
		return fmt.Sprintf("the queue group of %v has settled %d of %d: %s; last error: %v",
			g.history,
			g.low, g.end, g.state, g.lastError)
	}
	return ""
}

// letterReader counts the dead letters of the partition.
func (g *workGroup) letterReader() *reader {
	r := g.cluster.newReader(g.letters.partitions[int(g.number)%len(g.letters.partitions)])
	r.take = func(b proto.Batch) {
		g.eachRecord(b, func(letter *proto.Record) {
			if from, err := deadletter.ParseProvenance(letter.Headers); err != nil {
				g.fail("dead letter %d has no provenance: %v", letter.Offset, err)
			} else if uint32(from.Partition) == g.number {
				g.cluster.counts.letters++
				g.task(from.Offset).letters++
			}
		})
	}
	return r
}

// auditTasks checks that every record was acked or dead-lettered, once.
func (g *workGroup) auditTasks() {
	for offset := range g.end {
		switch t := g.task(offset); {
		case t.letters > 1 || t.letters > 0 && t.acked:
			g.fail("duplicate: record %d has ended more than once: %+v", offset, *t)
		case t.letters == 0 && !g.unread && (!t.ackSent || t.endedIn != 0 && !t.acked):
			g.fail("lost: record %d is neither acked nor a dead letter: %+v", offset, *t)
		}
	}
}
