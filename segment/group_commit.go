package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// A journal group costs an fsync, and each frame in it costs a header and a message to every
// follower. Under load, the store therefore spaces its groups, and keeps frames open until the next
// group starts. A request that is alone waits for neither (ADR 9).

// IdleWaitNanosMax is the longest time for which an idle journal waits for writes that are expected. It is enough to
// wake another shard and to receive its message.
const IdleWaitNanosMax = 250e3

// spacingCommits is the time between the starts of two shared groups, in commit times. A request thus
// waits for the next group no longer than for the disk, however fast the disk is.
const spacingCommits = 2

// measureCommit records the duration of the group with an fsync that has just completed.
func (j *journal) measureCommit() {
	now := j.observeSync(true, j.issuedAt)
	j.queue.CommitEnded(j.issuedAt, now)
	j.lastCommitNanos = now - j.issuedAt
	j.commitNanos += (min(now-j.issuedAt, j.options.SpacingNanos) - j.commitNanos) / 8
}

// rareGroupNanos is the time between groups from which each one moves their average size further.
const rareGroupNanos = 4e6

// measureGroup updates groupBytes, the moving average of the bytes per commit. A sample includes the
// backlog in other shards' commits, because all shards use the same disk. A saturated disk commits
// rarely, so the average rises faster after a long gap. That faster step uses a capped sample, so that
// one stall doesn't look like saturation.
func (j *journal) measureGroup(bytes int) {
	bytes += int(j.ports.Scheduler.JournalBytes())
	step := (bytes - j.groupBytes) / 32
	if j.mono-j.issuedAt >= rareGroupNanos {
		step = max(step, (min(bytes, 2*directBytesMin)-j.groupBytes)/4)
	}
	j.groupBytes += step
}

// saturated reports whether batches pile up for the journals, because the disk is busy all the time.
func (j *journal) saturated() bool { return j.groupBytes >= directBytesMin }

func (j *journal) spacing() int64 { return min(spacingCommits*j.commitNanos, j.options.SpacingNanos) }

// Spacing returns the current time between the starts of two shared groups, in nanoseconds.
func (s *Store) Spacing() int64 { return s.journal.spacing() }

// DelayCommit keeps an idle journal from starting its next group, because the caller expects a frame that would
// otherwise wait for that group's fsync. The delay is at most half of a commit time, and further calls don't extend it.
func (s *Store) DelayCommit(now int64) {
	if j := s.journal; j.delayedUntil == 0 && !j.busy() {
		j.delayedUntil = now + min(j.lastCommitNanos/2, IdleWaitNanosMax)
	}
}

// ResumeCommit ends the delay of DelayCommit early.
func (s *Store) ResumeCommit(now int64) { s.journal.delayedUntil = min(s.journal.delayedUntil, now) }

// closeFrames closes the open frames, which lets them be written and replicated.
func (s *Store) closeFrames() {
	hold := s.holdsFrames()
	if !hold {
		s.closedAt = s.mono
	}
	for _, l := range s.logs.placing {
		// With durability none, batches are visible at once, and readers need closed frames.
		if hold && l.options.Durability != core.DurabilityNone {
			continue
		}
		s.tails.closeOpenFrame(l)
	}
}

// holdsFrames reports whether frames stay open for more batches. They do if the next group can't start
// yet, unless a lookup by time has to search them.
func (s *Store) holdsFrames() bool {
	j := s.journal
	return j.load.shared() && !s.stopping && len(s.lookups.waiting) == 0 &&
		s.mono-s.closedAt < core.CommitWaitMax && (s.mono < j.spacedUntil() || j.busy())
}

// TryCloseFrame closes the log's open frame, unless Flush would hold it open for more batches. It reports
// whether all frames are closed, so that the log can be read to its end.
func (s *Store) TryCloseFrame(l *Log, now int64) bool {
	if s.mono = now; !s.holdsFrames() {
		s.tails.closeOpenFrame(l)
	}
	c := l.chunks.last()
	return c == nil || !c.frameOpen
}

// FlushDue returns the monotonic time at which Flush must be called to start a group that is
// waiting only for its spacing, or background work that waits for the disk scheduler. It
// returns math.MaxInt64 if there is none.
func (s *Store) FlushDue() int64 {
	j := s.journal
	if at := j.spacedUntil(); s.mono < at && len(s.logs.placing) > 0 && !j.busy() && !j.shouldLinger() {
		return min(at, s.queue.Due())
	}
	return s.queue.Due()
}
