package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A group whose next jobs are only in the bucket waits for their download. It keeps waiting if the
// bucket fails, so no attempt is counted and no job is skipped.

// awaitDownload holds back the group's deliveries until a download ends. A retry holds back only the
// offloaded jobs, if the group has reached the local ones. Workers get no error then, because they
// would back off.
func (g *grant) awaitDownload(d *port.Download) {
	q, v := g.consumer.queue, g.level
	_, _, attempts := v.window.Claimed(g.span.Tag, g.span.Base, g.span.Next)
	if attempts > 0 && v.window.High() >= int64(q.partition.OffloadedEnd()) && q.partition.Offloaded(g.Read.Offset) {
		v.retryDownload.Await(d, q)
		g.drop()
		return
	}
	q.download.Await(d, q)
	g.drop()
	if d.Failure != nil {
		q.failIdleConsumers(d.Failure)
	}
}

// claimStart returns the offset below which jobs must wait for a download, or 0.
func (v *level) claimStart() int64 {
	if !v.retryDownload.Waiting() {
		return 0
	}
	return int64(v.queue.partition.OffloadedEnd())
}

// Downloaded resumes the deliveries.
func (q *queueGroup) Downloaded() {
	if !q.dropped && !q.partition.Retired {
		q.enqueue()
	}
}

// failIdleConsumers reports a failed download to the workers that hold no leases. A worker that gets
// an error may drop the jobs that it has prefetched, which would cost each of them an attempt.
func (q *queueGroup) failIdleConsumers(err *proto.Error) {
	for _, s := range slices.Clone(q.consumers) {
		if s.started && s.leaseDeadline <= q.shard().Now && len(q.grants) == 0 {
			s.fail(err)
		}
	}
}

// awaitDownload pauses the scanner until a download ends. The jobs that it has already admitted are
// still delivered.
func (s *scanner) awaitDownload(d *port.Download) {
	q := s.level.queue
	s.download.Await(d, q)
	if d.Failure != nil && s.level.window.Ready() == 0 && !q.claimable() {
		q.failIdleConsumers(d.Failure)
	}
}

// Downloaded resumes dead-lettering.
func (b *deadLetterWriter) Downloaded() { b.retryNow() }

// Downloaded brings the next check for expired jobs forward.
func (s *sweeper) Downloaded() {
	if q := s.queue; !q.dropped && q.needsSweep() {
		q.endSweep()
		q.armSweep(0)
	}
}

// mayHaveExpired reports whether a job may have expired, as far as that is known without a download.
func (s *sweeper) mayHaveExpired(offset core.Offset) bool {
	p := s.queue.partition
	if !p.Offloaded(offset) || offset < p.AttributesEnd {
		return true
	}
	e, ttl := p.Manifest.Entries.Find(offset), int64(p.Topic.Config.TTL())
	return e != nil && ttl > 0 && p.Shard.Age(e.FirstAppendTime) >= ttl
}
