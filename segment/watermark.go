package segment

import "github.com/pulsemq/pulsemq/core"

const (
	spaceNanos     = 5e9 // between looks at the free space
	spaceFullNanos = 1e9 // while the disk is full
)

// freeSpace watches how much room the disk has.
type freeSpace struct {
	*environment
	busy bool  // a job asks
	at   int64 // monotonic, of the next look
	free int64 // at the last look
}

// spaceJob asks for the free space on a worker: that may block.
type spaceJob struct {
	space       *freeSpace
	total, free int64
	err         error
}

// Run asks.
func (j *spaceJob) Run() { j.total, j.free, j.err = j.space.ports.FS.Space() }

// Done compares the answer with the watermarks.
func (j *spaceJob) Done() {
	s := j.space
	s.busy = false
	if j.err != nil {
		s.log.Warn("cannot determine the free disk space", "error", j.err)
		return
	}
	s.free, s.room = j.free, j.free/int64(s.folder.Shards())+int64(s.stats.SegmentBytes)
	// On a small disk the watermarks are parts of it.
	low, high := min(s.options.FreeBytesLow, j.total/20), min(s.options.FreeBytesHigh, j.total/10)
	switch {
	case !s.full && j.free < low:
		s.full = true
		s.log.Warn("the disk is full: appends are refused until space returns", "free", j.free,
			"low", low)
	case s.full && j.free >= high:
		s.full = false
		s.log.Info("space has returned: appends are accepted", "free", j.free, "high", high)
	}
}

// watch looks at the free space from time to time.
func (s *freeSpace) watch() {
	if s.busy || s.mono < s.at {
		return
	}
	wait := int64(spaceNanos)
	if s.full {
		wait = spaceFullNanos
	}
	if s.ports.Workers.Submit(&spaceJob{space: s}) {
		s.busy = true
		s.at = s.mono + wait
	}
}

// exhausted takes note that an operation met a full disk.
func (s *freeSpace) exhausted(err error) {
	if !s.full {
		s.full = true
		s.log.Warn("the disk is full: appends are refused until space returns", "error", err)
	}
	s.at = min(s.at, s.mono+spaceFullNanos)
}

var _ core.Job = (*spaceJob)(nil)
