package queues

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Calm stops members from misbehaving, and gives each group at least one.
func (q *Run) Calm() {
	if q == nil {
		return
	}
	for _, c := range q.all {
		if len(c.members) == 0 && !c.deleting { // its unfinished jobs could keep a topic full
			c.spawn()
		}
		for _, m := range c.members {
			m.calm()
			m.resubscribe() // leases requested from now on are long enough
		}
	}
}

// Check checks that queue groups settle every record, once.
func (q *Run) Check() {
	if q == nil || q.Failed != nil {
		return
	}
	q.Calm()
	if !q.drain() {
		return
	}
	// Settled records must stay settled.
	n := q.Nodes[0]
	if q.Random.IntN(2) == 0 {
		n.Kill()
	} else {
		n.PowerCut()
	}
	if !q.Until(q.Clock.Elapsed+world.HealTime, func() bool { return n.State == world.NodeUp }) {
		q.Fail("the node does not serve %d seconds after it was killed", int64(world.HealTime/1e9))
		return
	}
	if !q.drain() || !q.readDeadLetters() {
		return
	}
	for _, c := range q.all {
		for _, s := range c.partitions {
			if t := s.log.Topic; !t.WasWeak() && !t.Expires && !t.Deleted &&
				slices.Contains(c.wanted(), s.log) {
				s.audit()
			}
		}
	}
}

// windowTime is the time allowed for a full window of records, from lease until the dead ones are
// removed.
const windowTime = int64(500e6)

// timeout returns the group's deadline. A small window lets it process only a few records at a
// time.
func (c *queueGroup) timeout() int64 {
	wait := client.GroupHealTime
	for _, l := range c.wanted() {
		if l.FinalRead != nil {
			wait += max(0, l.FinalRead.End-max(0, c.of(l).low)) / int64(l.Topic.Queue.Window) *
				windowTime
		}
	}
	return wait
}

// drain waits until no group has a problem.
func (q *Run) drain() bool {
	timeout := client.GroupHealTime
	for _, c := range q.all {
		c.problem = "not looked at yet"
		c.look()
		timeout = max(timeout, c.timeout())
	}
	for by := q.Clock.Elapsed + timeout; q.Failed == nil; {
		q.Sleep(50e6)
		i := slices.IndexFunc(q.all, func(c *queueGroup) bool { return c.problem != "" })
		if i < 0 {
			return q.Failed == nil
		}
		if q.Clock.Elapsed > by {
			q.all[i].fail("is not done %d seconds after the last fault: %s", timeout/1e9,
				q.all[i].problem)
		}
	}
	return false
}

// look polls the group and records its problem, until it has none.
func (c *queueGroup) look() {
	w := c.world
	again := func(problem string) {
		c.problem = problem
		w.After(30e6, c.look)
	}
	switch {
	case c.deleting:
		again("it is being deleted")
		return
	case len(c.members) == 0:
		c.spawn()
		again("nobody has joined yet")
		return
	case len(c.wanted()) == 0:
		c.problem = ""
		return
	}
	c.describe(func(logs []*client.LedgerLog, items []proto.QueuePartition) {
		if items == nil {
			again("it cannot be described")
			return
		}
		for i := range items {
			if problem := c.undone(logs[i], &items[i]); problem != "" {
				again(problem)
				return
			}
		}
		c.problem = ""
	})
}

// undone describes a partition's unfinished work, and discards its dead records.
func (c *queueGroup) undone(l *client.LedgerLog, r *proto.QueuePartition) string {
	where := fmt.Sprintf("partition %d of %s", l.Number, l.Topic.Name)
	switch {
	case r.Error.Failed():
		return where + ": " + r.Error.Error()
	case r.Dead > 0 && l.Topic.Queue.DeadLetters:
		return fmt.Sprintf("%s has %d dead records although there is a topic for them: %+v", where,
			r.Dead, r.Blockers)
	case r.Dead > 0:
		c.discard(l, r)
		return fmt.Sprintf("%s has %d dead records", where, r.Dead)
	case r.LowOffset != r.HighWatermark:
		return fmt.Sprintf("%s is settled up to %d of %d: %d available, %d leased, %d delayed, %d dying; %+v",
			where, r.LowOffset, r.HighWatermark, r.Available, r.Leased, r.Delayed, r.Dying,
			r.Blockers)
	}
	return ""
}

// discard removes dead records.
func (c *queueGroup) discard(l *client.LedgerLog, r *proto.QueuePartition) {
	request := &proto.SettleRequest{Group: c.name, TopicID: l.Topic.ID, Partition: l.Number}
	for i := range r.Blockers {
		if b := &r.Blockers[i]; b.State == proto.QueueRecordStateDead {
			request.Ranges = append(request.Ranges,
				proto.SettledRange{BaseOffset: b.Offset, NextOffset: b.Offset + 1,
					Outcome: proto.SettlementDiscard})
			c.of(l).of(b.Offset, nil).deadLetters = 1
		}
	}
	if len(request.Ranges) == 0 {
		return
	}
	c.request(request, func(m proto.Message, e *proto.Error) {
		if e != nil && !client.IsTransient(e) {
			c.of(l).fail("dead records are not taken out: %v", e)
		}
	})
}

// readDeadLetters reads the dead-letter topic and checks each message against its original.
func (q *Run) readDeadLetters() bool {
	var consumers []*client.Consumer
	for _, h := range q.deadLetters.Partitions {
		k := q.NewConsumer(h)
		k.Take = func(b proto.Batch) {
			h.EachRecord(b, func(r *proto.Record) {
				if from, err := deadletter.ParseProvenance(r.Headers); err != nil {
					q.Fail("dead letter %d has no provenance: %v", r.Offset, err)
				} else {
					q.Count(client.CountDeadLetters)
					q.checkDeadLetter(h.Number, r, &from)
				}
			})
		}
		consumers = append(consumers, k)
	}
	q.ReadAll(consumers)
	return q.Failed == nil
}

// checkDeadLetter counts a dead letter of a record, and compares the two.
func (q *Run) checkDeadLetter(partition uint32, r *proto.Record, from *deadletter.Provenance) {
	g := slices.IndexFunc(q.all, func(c *queueGroup) bool { return c.name == from.Group })
	if g < 0 {
		q.Fail("dead letter %d is of group %q, which there is not", r.Offset, from.Group)
		return
	}
	var s *partitionState
	topics := 0
	c := q.all[g]
	for _, t := range q.Topics {
		if t.Name == from.Topic && int(from.Partition) < len(t.Logs) &&
			c.asked[t.Logs[from.Partition]] {
			s = c.of(t.Logs[from.Partition])
			topics++
		}
	}
	if topics == 0 {
		q.Fail("dead letter %d is of partition %d of %s, which group %s has not leased from",
			r.Offset, from.Partition, from.Topic, from.Group)
		return
	}
	if topics > 1 || s.log.Topic.HasNamesake() || s.log.Topic.Deleted {
		return // two topics have had this name
	}
	if want := s.log.Number % uint32(len(q.deadLetters.Partitions)); partition != want {
		s.fail("dead letter of record %d lies in partition %d, and belongs into %d", from.Offset,
			partition, want)
	}
	p := s.of(from.Offset, nil)
	p.deadLetters++
	rules := s.log.Topic.Queue
	switch {
	case s.eras > 0:
	case from.Reason == "rejected" && p.rejects == 0:
		s.fail("record %d is a dead letter because it was rejected, and nobody has rejected it",
			from.Offset)
	case from.Reason != "rejected" && from.Reason != "damaged" &&
		(rules.Limit == 0 || from.Attempts < rules.Limit):
		s.fail("record %d is a dead letter (%s) after %d attempts, and %d are allowed", from.Offset,
			from.Reason, from.Attempts, rules.Limit)
	}
	if p.content == nil || s.log.Topic.WasWeak() {
		return
	}
	var it proto.RecordIterator
	base := int64(-1)
	for _, e := range s.log.Entries {
		if e.Attempt == p.content {
			base = e.Base
		}
	}
	if base < 0 || it.Reset(p.content.Data, 64<<20) != nil {
		return
	}
	for n := base; it.Next(); n++ {
		if o := it.Record(); n == from.Offset &&
			(!bytes.Equal(o.Key, r.Key) || !bytes.Equal(o.Value, r.Value)) {
			s.fail("dead letter of record %d has another key or value", from.Offset)
		}
	}
}
