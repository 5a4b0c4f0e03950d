package queue

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// sweepInterval is how often a group checks a priority level for expired jobs.
const sweepInterval = 5 * time.Second

// sweeper dead-letters the expired jobs at the head of a group that has no workers. Users can then
// rely on a TTL to detect jobs that nobody picked up. In a group with workers, deliveries find the
// expired jobs. In any group, it also dead-letters the failing jobs that retention waits for (lifetime.go).
type sweeper struct {
	queue *queueGroup
	timer port.Timer
	read  segment.Read
	level *level // the level being read; nil between reads
	turn  int    // the level to read next

	download port.DownloadWait
}

// needsSweep reports whether the group must be checked for expired jobs.
func (q *queueGroup) needsSweep() bool { return q.sweepsHead() || q.sweepsFailing() }

// sweepsHead reports whether the group's next jobs must be checked without a worker.
func (q *queueGroup) sweepsHead() bool {
	p := q.partition
	return len(q.workers.consumers) == 0 && p.Topic.Config.Message.Expired == core.ExpiredDeadLetter &&
		!q.settings.Paused && q.maySweep() &&
		slices.ContainsFunc(q.levels, func(v *level) bool {
			return v.window.Low() < int64(p.RecordsEnd())
		})
}

// sweepsFailing reports whether the group may have failing jobs that retention waits for.
func (q *queueGroup) sweepsFailing() bool {
	return q.guardsFailingJobs() && q.maySweep() &&
		slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.Low() < v.window.High() })
}

func (q *queueGroup) maySweep() bool {
	return !q.passive() && !q.partition.Retired && !q.partition.awaitsView && !q.shard().Stopping
}

// armSweep schedules a check for expired jobs, unless one is scheduled or under way.
func (q *queueGroup) armSweep(wait time.Duration) {
	if q.sweeper == nil {
		q.sweeper = &sweeper{queue: q}
	}
	if s, m := q.sweeper, q.shard(); !s.timer.Armed && s.level == nil {
		m.Wheel.Arm(&s.timer, s, m.Now+int64(wait))
	}
}

func (q *queueGroup) endSweep() {
	if q.sweeper != nil {
		q.shard().Wheel.Disarm(&q.sweeper.timer)
	}
}

// claim reserves the next jobs of a priority level, as a delivery would. It takes only jobs below
// the offset end.
func (s *sweeper) claim(v *level, records, end int64) window.Span {
	if q := s.queue; v.removed || !q.sweepsHead() || q.lacksLevels() || q.recoveringLocks() {
		return window.Span{}
	}
	limits := v.claimLimits(records)
	limits.End, limits.AttemptsMax = min(limits.End, end), 0
	span, _ := v.window.Claim(&limits, nil)
	return span
}

// next returns the job of a level to check: the next one to be delivered, or the oldest failing one. If the level has
// both, they take turns.
func (s *sweeper) next(v *level) (offset int64, found bool) {
	q := s.queue
	if q.sweepsFailing() {
		offset, found = v.window.OldestBetweenAttempts(q.attemptsMax())
	}
	if found && s.turn/len(q.levels)%2 == 0 {
		return offset, true
	}
	first := s.claim(v, 1, int64(q.partition.RecordsEnd()))
	if v.window.Unclaim(first.Tag, first.Base, first.Next); first.Records > 0 {
		return first.Base, true
	}
	return offset, found
}

// Expire is the timer's callback. It reads the log at the next job of one priority level, to see
// whether jobs have expired.
func (s *sweeper) Expire() {
	q, p := s.queue, s.queue.partition
	if p.refreshSettings(); !q.needsSweep() {
		return
	}
	v := q.levels[s.turn%len(q.levels)]
	first, found := s.next(v)
	if !found || !s.mayHaveExpired(core.Offset(first)) || !p.shard.HasReadMemory(queueGrantBytes) {
		s.nextLevel()
		return
	}
	s.level = v
	p.shard.Memory.Responses += queueGrantBytes
	r := &s.read
	r.Offset, r.Limit = core.Offset(first), p.StableOffset()
	r.BytesMax, r.RecordsMax, r.Owner = queueGrantBytes, queueGrantRecordsMax, s
	p.Read(r)
}

// ReadDone dead-letters the jobs that have expired. It ignores a read error, which a later delivery
// to a worker will run into.
func (s *sweeper) ReadDone(r *segment.Read) {
	q, v, ended := s.queue, s.level, 0
	if r.Err == nil && q.sweepsHead() && expiry.MayContainExpired(q.partition.Partition, r) {
		span := s.claim(v, queueGrantRecordsMax, int64(r.Next))
		ended = v.endExpired(span, r)
		v.window.Unclaim(span.Tag, span.Base, span.Next)
	}
	if r.Err == nil && !v.removed && q.sweepsFailing() && !q.recoveringLocks() {
		ended += v.endOutlived(r)
	}
	if d := port.PendingDownload(r.Err); d != nil {
		s.download.Await(d, s)
	}
	r.Release()
	q.shard().Memory.Responses -= queueGrantBytes
	if s.level = nil; ended > 0 {
		q.armSweep(stallDuration)
	} else {
		s.nextLevel()
	}
	q.enqueue() // a worker may have joined, and be waiting for memory
}

// nextLevel moves on to the next level, and schedules its check.
func (s *sweeper) nextLevel() {
	if s.turn++; s.queue.needsSweep() {
		s.queue.armSweep(sweepInterval / time.Duration(len(s.queue.levels)))
	}
}
