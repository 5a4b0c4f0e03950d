package transactions

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// jobSubscription is a queue group member's subscription to one partition.
type jobSubscription struct {
	*caller
	group, member string
	log           *client.History
	leased        func(offset int64, attempt uint32) // called for each job

	ownerEpoch int64
	earliest   int64       // where retention had moved the log start before the group was admitted
	on         *connection // nil without a subscription
	id         uint64
	credit     int // granted and not yet used
}

func (s *jobSubscription) join(then func()) {
	x := s.nativeExchange(client.GroupCoordinator(s.group, false), &proto.JoinGroupRequest{Group: s.group,
		Kind: proto.GroupKindQueue, MemberID: s.member, SessionTimeoutMs: client.SessionSteadyMs,
		RebalanceTimeoutMs: client.SessionSteadyMs, Topics: []string{s.log.Topic.Name}},
		func(m proto.Message, _ *proto.Error, _ verdict) verdict {
			if r, ok := m.(*proto.JoinGroupResponse); ok && len(r.Assignment.Topics) > 0 {
				s.ownerEpoch = r.Assignment.Topics[0].Partitions[0].OwnerEpoch
				return succeeded
			}
			return transient
		})
	x.done = func(verdict) { then() }
	s.call(x)
}

// request makes sure that the member is subscribed and has credit.
func (s *jobSubscription) request(credit uint32, then func()) {
	if s.on != nil && !s.on.closed && s.credit > 0 {
		s.After(20e6, then)
		return
	}
	to := client.NativePartition(s.log)
	to.Role = client.ToJobs
	s.call(&exchange{to: to, done: func(verdict) { then() }, send: func(c *connection, finish func(verdict)) {
		m := &proto.LeaseRequest{Subscription: s.id, CreditRecords: credit}
		if c != s.on {
			s.on, s.credit = c, 0
			c.native.Leased = func(_ uint64, m *proto.LeasedPush) { s.receive(c, m) }
			m = &proto.LeaseRequest{Group: s.group, MemberID: s.member, CreditRecords: credit,
				Add: []proto.LeasePartition{{TopicID: s.log.Topic.ID, Partition: s.log.Number,
					LeaderEpoch: -1, OwnerEpoch: s.ownerEpoch, StartOffset: max(s.earliest, s.log.TrimAsked)}}}
		}
		s.credit += int(credit)
		c.native.Request(m, func(m proto.Message, e *proto.Error) {
			if r, ok := m.(*proto.LeaseResponse); ok && len(r.Errors) == 0 {
				s.id = r.Subscription
				finish(succeeded)
			} else if m != nil || e != nil {
				if e := client.FirstItemError(m); e != nil && e.Offsets != nil && s.id == 0 && s.log.Topic.Expires {
					s.earliest = e.Offsets.Earliest
				}
				s.lastError = fmt.Sprint("LEASE: ", e, client.FirstItemError(m))
				c.abandon()
			}
		})
	}})
}

func (s *jobSubscription) receive(c *connection, m *proto.LeasedPush) {
	if m.Error != nil {
		s.lastError = m.Error.Error()
		c.abandon()
		return
	}
	if o := s.outputs[s.log.Number]; o.History == s.log {
		o.EachBatch(m.Batches, func(b proto.Batch) { o.sawJobs(b, m.Leases) })
	}
	for _, lease := range m.Leases {
		for offset := lease.BaseOffset; offset < lease.NextOffset; offset++ {
			s.credit--
			s.leased(offset, lease.Attempt)
		}
	}
}

// queueReader is a worker that acknowledges every job of a partition, without transactions.
type queueReader struct {
	*jobSubscription
	got     map[int64]bool // by offset
	pending []proto.SettledRange
}

func (r *Run) newQueueReader(group string, h *client.History) *queueReader {
	q := &queueReader{got: map[int64]bool{}}
	q.jobSubscription = &jobSubscription{caller: r.newCaller(), group: group, member: "reader", log: h,
		leased: q.take}
	q.join(q.work)
	return q
}

func (q *queueReader) take(offset int64, attempt uint32) {
	q.got[offset] = true
	if n := len(q.pending); n > 0 && q.pending[n-1].NextOffset == offset && q.pending[n-1].Attempt == attempt {
		q.pending[n-1].NextOffset++
	} else {
		q.pending = append(q.pending, proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1,
			Attempt: attempt})
	}
}

// work acknowledges the jobs that have arrived, in runs of ascending offsets, or asks for more.
func (q *queueReader) work() {
	if q.stopped {
		return
	}
	if len(q.pending) == 0 {
		q.request(1<<20, q.work)
		return
	}
	n := 1
	for n < len(q.pending) && q.pending[n].BaseOffset >= q.pending[n-1].NextOffset {
		n++
	}
	ranges := slices.Clone(q.pending[:n])
	q.pending = q.pending[n:]
	q.callNative(client.NativePartition(q.log), &proto.SettleRequest{Group: q.group, MemberID: q.member,
		TopicID: q.log.Topic.ID, Partition: q.log.Number, Ranges: ranges},
		func(proto.Message, *proto.Error) { q.work() })
}

// finish waits until the group has no jobs left below an offset.
func (q *queueReader) finish(end int64) {
	q.Await(world.HealTime, func() string {
		if q.id == 0 {
			return fmt.Sprintf("group %s leases nothing; last error: %s", q.group, q.lastError)
		}
		return ""
	})
	q.awaitResponse("hanging: group "+q.group+" has unfinished jobs", client.NativePartition(q.log),
		&proto.DescribeQueueRequest{Group: q.group, Items: []proto.TopicPartition{{
			TopicID: q.log.Topic.ID, Partition: q.log.Number}}}, func(m proto.Message) bool {
			return m.(*proto.DescribeQueueResponse).Items[0].LowOffset >= end
		})
	q.disconnect()
}
