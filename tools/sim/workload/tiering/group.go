package tiering

import (
	"encoding/binary"
	"maps"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// soonOrLate calls do now, or so late that a group finds its first records in the bucket.
func (r *Run) soonOrLate(do func()) {
	r.Changes++
	r.After(world.Pick[int64](r.World, 0, 0, 1500e6), func() {
		r.Changes--
		do()
	})
}

// addStreamTopic adds a topic with a consumer group. After a restore, the group must continue from the
// protected offsets, under owner epochs that it has never used. An untiered topic must come back empty.
func (r *Run) addStreamTopic() {
	t := r.newTieredTopic(2, func(t *tieredTopic) {
		r.startProducers(t)
		r.soonOrLate(func() {
			r.NewStreamGroup(t.Topic)
			for i, p := range t.logs {
				g := r.Streams[i]
				if p.stream != nil {
					g.Owners, g.Tried, g.Committed = p.stream.Owners, p.stream.Tried, p.protected.committed
				}
				p.stream = g
			}
		})
	})
	if r.Chance(3) {
		t.untiered, t.enabled, t.Configs = true, false, nil
	}
}

// addQueueTopic adds a topic with a queue group, and its dead-letter topic.
func (r *Run) addQueueTopic() {
	deadLetters := r.newBrokersTopic(func(*tieredTopic) {})
	t := r.newTieredTopic(1, func(t *tieredTopic) {
		r.startProducers(t)
		r.soonOrLate(func() {
			r.NewQueueGroup(t.Topic, deadLetters.Topic)
			p, g := t.logs[0], r.Queues[0]
			if p.queue != nil {
				g.Jobs = p.queue.Jobs
			}
			p.queue, g.Handle = g, p.work
		})
	})
	t.plain = true // the group must get all its offsets
	t.Set("dead.letter.topic", deadLetters.Name)
	t.Set("queue.max.deliveries", client.DeliveriesMax)
	t.Set("queue.ack.timeout.ms", 500)
}

// work settles leased jobs, or leaves that to a transaction.
func (p *tieredPartition) work(w *client.Worker, lease proto.LeasedRange) {
	r := p.run
	if p.cold(lease.BaseOffset) {
		r.Count(eventColdJob)
	}
	jobs := proto.SettledRange{BaseOffset: lease.BaseOffset, NextOffset: lease.NextOffset, Attempt: lease.Attempt}
	switch x := r.transactor; {
	case x != nil && x.worker == nil && !r.Calm && r.Chance(3):
		x.worker, x.jobs = w, jobs
		return
	case r.Chance(3):
		jobs.Outcome = world.Pick(r.World, proto.SettlementNack, proto.SettlementReject)
	}
	w.Work = append(w.Work, jobs)
}

// forgetUnsureJobs forgets what happened to the jobs that a restore may bring back.
func (p *tieredPartition) forgetUnsureJobs() {
	if p.queue == nil {
		return
	}
	maps.DeleteFunc(p.queue.Jobs, func(offset int64, _ *client.Job) bool { return offset >= p.protected.low })
	maps.DeleteFunc(p.unsureJobs, func(offset int64, _ bool) bool { return offset >= p.End })
	for offset := p.protected.low; offset < p.End; offset++ {
		p.unsureJobs[offset] = true
	}
	p.queue.Low = p.protected.low
}

// auditJobs checks that each job was acked or dead-lettered once, unless a disaster interrupted it.
func (p *tieredPartition) auditJobs() {
	r, g := p.run, p.queue
	deadLetters := r.NewConsumer(g.DeadLetters.Partitions[0])
	deadLetters.Take = func(b proto.Batch) {
		g.EachRecord(b, func(deadLetter *proto.Record) {
			from, err := deadletter.ParseProvenance(deadLetter.Headers)
			job := r.Batches[int64(binary.BigEndian.Uint64(deadLetter.Value))]
			switch {
			case err != nil || job == nil:
				g.Fail("dead letter %d is not a job: %v", deadLetter.Offset, err)
			case job == p.At[from.Offset]:
				r.Count(client.CountDeadLetters)
				g.Job(from.Offset).DeadLetters++
			case r.Counts[eventRestore] == 0: // a restore may have lost the job
				g.Fail("dead letter %d does not have the value of job %d", deadLetter.Offset, from.Offset)
			}
		})
	}
	if r.ReadAll([]*client.Consumer{deadLetters}); r.Failed != nil {
		return
	}
	for offset := range p.unsureJobs {
		g.Jobs[offset] = &client.Job{AckSent: true}
	}
	g.AuditJobs()
}
