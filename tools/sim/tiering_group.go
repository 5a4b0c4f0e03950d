package main

import (
	"encoding/binary"
	"maps"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// soonOrLate calls do now, or so late that a group finds its first records in the bucket.
func (r *tieringRun) soonOrLate(do func()) {
	r.changes++
	r.after(pick[int64](r.world, 0, 0, 1500e6), func() {
		r.changes--
		do()
	})
}

// addStreamTopic adds a topic with a consumer group. After a restore, the group must continue from the
// protected offsets, under owner epochs that it has never used. An untiered topic must come back empty.
func (r *tieringRun) addStreamTopic() {
	t := r.newTieredTopic(2, func(t *tieredTopic) {
		r.startProducers(t)
		r.soonOrLate(func() {
			r.newStreamGroup(t.clusterTopic)
			for i, p := range t.logs {
				g := r.streams[i]
				if p.stream != nil {
					g.owners, g.tried, g.committed = p.stream.owners, p.stream.tried, p.protected.committed
				}
				p.stream = g
			}
		})
	})
	if r.chance(3) {
		t.untiered, t.enabled, t.configs = true, false, nil
	}
}

// addQueueTopic adds a topic with a queue group, and its dead-letter topic.
func (r *tieringRun) addQueueTopic() {
	letters := r.newBrokersTopic(func(*tieredTopic) {})
	t := r.newTieredTopic(1, func(t *tieredTopic) {
		r.startProducers(t)
		r.soonOrLate(func() {
			r.newWorkGroup(t.clusterTopic, letters.clusterTopic)
			p, g := t.logs[0], r.queues[0]
			if p.queue != nil {
				g.tasks = p.queue.tasks
			}
			p.queue, g.handle = g, p.work
		})
	})
	t.plain = true // the group must get all its offsets
	t.set("dead.letter.topic", letters.name)
	t.set("queue.max.deliveries", deliveriesMax)
	t.set("queue.ack.timeout.ms", 500)
}

// work settles leased jobs, or leaves that to a transaction.
func (p *tieredPartition) work(w *worker, lease proto.LeasedRange) {
	r := p.run
	if p.cold(lease.BaseOffset) {
		r.count(eventColdJob)
	}
	jobs := proto.SettledRange{BaseOffset: lease.BaseOffset, NextOffset: lease.NextOffset, Attempt: lease.Attempt}
	switch x := r.transactor; {
	case x != nil && x.worker == nil && !r.calm && r.chance(3):
		x.worker, x.jobs = w, jobs
		return
	case r.chance(3):
		jobs.Outcome = pick(r.world, proto.SettlementNack, proto.SettlementReject)
	}
	w.work = append(w.work, jobs)
}

// forgetUnsureJobs forgets what happened to the jobs that a restore may bring back.
func (p *tieredPartition) forgetUnsureJobs() {
	if p.queue == nil {
		return
	}
	maps.DeleteFunc(p.queue.tasks, func(offset int64, _ *task) bool { return offset >= p.protected.low })
	maps.DeleteFunc(p.unsureJobs, func(offset int64, _ bool) bool { return offset >= p.end })
	for offset := p.protected.low; offset < p.end; offset++ {
		p.unsureJobs[offset] = true
	}
	p.queue.low = p.protected.low
}

// auditJobs checks that each job was acked or dead-lettered once, unless a disaster interrupted it.
func (p *tieredPartition) auditJobs() {
	r, g := p.run, p.queue
	letters := r.newReader(g.letters.partitions[0])
	letters.take = func(b proto.Batch) {
		g.eachRecord(b, func(letter *proto.Record) {
			from, err := deadletter.ParseProvenance(letter.Headers)
			job := r.batches[int64(binary.BigEndian.Uint64(letter.Value))]
			switch {
			case err != nil || job == nil:
				g.fail("dead letter %d is not a job: %v", letter.Offset, err)
			case job == p.at[from.Offset]:
				r.counts.letters++
				g.task(from.Offset).letters++
			case r.counts.tiering[eventRestore] == 0: // a restore may have lost the job
				g.fail("dead letter %d does not have the value of job %d", letter.Offset, from.Offset)
			}
		})
	}
	if r.readAll([]*reader{letters}); r.failed != nil {
		return
	}
	for offset := range p.unsureJobs {
		g.tasks[offset] = &task{ackSent: true}
	}
	g.auditTasks()
}
