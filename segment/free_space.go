package segment

import "github.com/pulsemq/pulsemq/core"

const (
	spaceCheckNanos     = 5e9 // between free space checks
	spaceCheckFullNanos = 1e9 // while the disk is full
)

// offloadWatermarks is the multiple of Options.FreeBytesHigh below which the disk counts as about to
// fill. It leaves room for what producers write between two checks.
const offloadWatermarks = 8

// freeSpace monitors the free disk space.
type freeSpace struct {
	*environment
	busy bool  // a check is running
	at   int64 // monotonic time of the next check
	free int64 // free bytes at the last check
	// refusedUntil is the monotonic time until which a write that failed for lack of space explains a lack of
	// progress. A check may find free space meanwhile, for example under a quota.
	refusedUntil int64
	// shortfall is how many bytes tiered logs should offload beyond their local retention, because the
	// disk is about to fill.
	shortfall int64
	// While the disk is full, followers may store backlogs in half of the free space. The other half
	// stays for trims and deletions. Scheduled deliveries count as a backlog too (see DeliveryRoom).
	// mostFree is the most that a check has found since the disk filled.
	mostFree, backlogBytes int64
	// trimmedBytes is the size of removed segments that backlogs may use again once the space has returned.
	trimmedBytes int64
}

// spaceJob queries the free space on a worker, because the call may block.
type spaceJob struct {
	space       *freeSpace
	total, free int64
	err         error
}

// Run queries the file system.
func (j *spaceJob) Run() { j.total, j.free, j.err = j.space.ports.FS.Space() }

// Done compares the result with the watermarks.
func (j *spaceJob) Done() {
	s := j.space
	s.busy = false
	if j.err != nil {
		s.log.Warn("cannot determine the free disk space", "error", j.err)
		return
	}
	s.free, s.segmentBytesLimit = j.free, j.free/int64(s.dataDir.Shards())+int64(s.stats.SegmentBytes)
	// On a small disk, the watermarks are capped at a fraction of its size.
	low, high := min(s.options.FreeBytesLow, j.total/20), min(s.options.FreeBytesHigh, j.total/10)
	s.shortfall = min(offloadWatermarks*s.options.FreeBytesHigh, j.total/5) - j.free
	switch {
	case !s.full && j.free < low:
		s.full = true
		s.log.Warn("the disk is full: appends are refused until space returns", "free", j.free,
			"low", low)
	case s.full && j.free >= high:
		s.full = false
		s.log.Info("the disk has free space again, so producers can write", "free", j.free, "high", high)
	}
	if s.mostFree = max(s.mostFree, j.free); !s.full {
		s.mostFree, s.backlogBytes, s.trimmedBytes = 0, 0, 0
	}
	returned := min(s.trimmedBytes, max(0, s.backlogBytes-(s.mostFree-j.free)))
	s.backlogBytes -= returned
	s.trimmedBytes = min(s.trimmedBytes-returned, s.backlogBytes)
}

// fitsBacklog reports whether a full disk has room for one more entry of a log's backlog. A trimmed last
// segment can be removed only once an entry has begun the next one, so that entry gets extra room.
func (s *freeSpace) fitsBacklog(l *Log, bytes int) bool {
	limit := s.mostFree / 2
	if g := l.active(); g != nil && l.issued == l.chunks.len() && g.mostlyBefore(l.start) {
		limit += s.mostFree / 4
	}
	return s.backlogBytes+int64(bytes) <= limit
}

// DeliveryRoom returns how many more bytes the shard may write to a full disk to deliver scheduled
// messages. The shards share a quarter of the space that was left, and never touch the last half.
func (s *Store) DeliveryRoom() int64 {
	f := &s.space
	return max(0, min(f.mostFree/4/int64(s.dataDir.Shards())-f.backlogBytes, f.free-f.mostFree/2))
}

// UseDeliveryRoom records that a leader has appended a delivery to a full disk.
func (s *Store) UseDeliveryRoom(bytes int64) { s.space.backlogBytes += bytes }

// poll checks the free space periodically.
func (s *freeSpace) poll() {
	if s.busy || s.mono < s.at {
		return
	}
	wait := int64(spaceCheckNanos)
	if s.full {
		wait = spaceCheckFullNanos
	}
	if s.ports.Workers.Submit(&spaceJob{space: s}) {
		s.busy = true
		s.at = s.mono + wait
	}
}

// markFull records that an operation failed because the disk is full.
func (s *freeSpace) markFull(err error) {
	if !s.full {
		s.full = true
		s.log.Warn("the disk is full: appends are refused until space returns", "error", err)
	}
	s.at, s.refusedUntil = min(s.at, s.mono+spaceCheckFullNanos), s.mono+spaceCheckNanos
}

var _ core.Job = (*spaceJob)(nil)
