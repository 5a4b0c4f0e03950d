package queue

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A group whose next jobs are only in the bucket waits for their download. It keeps waiting if the
// bucket fails, so no attempt is counted and no job is skipped.

// retryDownloadTime is how long local jobs wait for the download of an earlier job's retry. If they
// passed it immediately, they could keep the workers busy until the cache has evicted it, every time.
const retryDownloadTime = int64(time.Second)

// deliveryDownload is the download that a group's next delivery waits for.
type deliveryDownload struct {
	queue    *queueGroup
	download *port.Download
	wait     port.DownloadWait
	timer    port.Timer
	retry    bool // local jobs may pass once the download is late
	late     bool // no download has succeeded for retryDownloadTime
}

func (w *deliveryDownload) await(q *queueGroup, d *port.Download, retry bool) {
	w.queue, w.download, w.retry = q, d, retry
	if w.wait.Await(d, w); retry && !w.late && !w.timer.Armed {
		q.shard().Wheel.Arm(&w.timer, w, q.shard().Now+retryDownloadTime)
	}
}

// holdsAll reports whether all of the group's deliveries must wait, including those of local jobs.
func (w *deliveryDownload) holdsAll() bool { return w.wait.Waiting() && !(w.retry && w.late) }

// Expire lets local jobs pass.
func (w *deliveryDownload) Expire() {
	w.late = true
	w.queue.Downloaded()
}

// Downloaded resumes the deliveries after an attempt at the download.
func (w *deliveryDownload) Downloaded() {
	if w.download.Ended && w.download.Failure == nil {
		w.late = false
		w.queue.shard().Wheel.Disarm(&w.timer)
	}
	w.download = nil
	w.queue.Downloaded()
}

// awaitDownload holds back the group's deliveries until a download ends. Workers get no error for a
// retry while local jobs can still pass it, because they would back off from those too.
func (g *grant) awaitDownload(d *port.Download) {
	q, v, w := g.consumer.queue, g.level, &g.consumer.queue.download
	_, _, attempts := v.window.Claimed(g.span.Tag, g.span.Base, g.span.Next)
	w.await(q, d, (attempts > 0 || v.window.Overtaken(g.span.Base)) && v.reachedLocalJobs() && q.partition.Offloaded(g.Read.Offset))
	g.drop()
	if v.countStranded(); d.Failure != nil && (!w.retry || w.late && v.blockedByFullWindow()) {
		q.failIdleConsumers(d.Failure)
	}
}

// blockedByFullWindow reports whether the group has nothing to deliver, although more jobs are waiting
// after the level's window.
func (v *level) blockedByFullWindow() bool {
	return !v.queue.claimable() && v.newRecords() == 0 && v.window.High() < int64(v.queue.partition.RecordsEnd())
}

func (v *level) reachedLocalJobs() bool {
	return v.window.High() >= int64(v.queue.partition.OffloadedEnd())
}

// claimStart returns the offset below which jobs must wait for a download, or 0.
func (v *level) claimStart() int64 {
	if w := &v.queue.download; !w.wait.Waiting() || w.holdsAll() || !v.reachedLocalJobs() {
		return 0
	}
	return int64(v.queue.partition.OffloadedEnd())
}

// countStranded updates level.stranded.
func (v *level) countStranded() {
	if v.stranded = 0; v.window.Sparse && v.claimStart() > 0 {
		v.stranded = v.window.ReadyBelow(v.claimStart())
	}
}

// Downloaded resumes the deliveries.
func (q *queueGroup) Downloaded() {
	if !q.dropped && !q.partition.Retired {
		q.enqueue()
	}
}

// failIdleConsumers reports a failed read to the workers that hold no leases. A worker that gets
// an error may drop the jobs that it has prefetched, which would cost each of them an attempt.
func (q *queueGroup) failIdleConsumers(err *proto.Error) {
	if slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.Claims() > 0 }) {
		return // the error would cancel the deliveries of readable jobs, again at each retry
	}
	for _, s := range slices.Clone(q.workers.consumers) {
		if s.started && s.leaseDeadline <= q.shard().Now {
			s.fail(err)
		}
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
	e, c := p.Manifest.Entries.Find(offset), &p.Topic.Config
	if e == nil {
		return false
	}
	age := time.Duration(p.Shard.Age(e.FirstAppendTime))
	longest, limited := lifetime(c)
	return c.TTL() > 0 && age >= c.TTL() || limited && age >= longest
}
