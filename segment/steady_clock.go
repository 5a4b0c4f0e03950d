package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datafolder"
)

const (
	clockSaveNanos = 5 * 60e9 // between two writes while nobody sets the clock
	// clockSaverShard writes meta/clock for all.
	clockSaverShard = core.ShardID(0)
)

// clockWatch holds the wall clock against the monotonic one.
type clockWatch struct {
	*environment
	firstWall, firstMono int64 // at the first Tick
	jumped               bool  // the clocks have parted since then
	saving               bool  // meta/clock is being written
	last                 bool  // for the last time
	saveAt               int64 // monotonic, of the next write
}

// start begins the store's steady time, and says when a gap is left out of it.
func (s *clockWatch) start() {
	var gap, counted int64
	s.steady, gap, counted = s.folder.SteadyClock(s.ports.Clock, s.options.ClockJumpNanos)
	if s.shard == clockSaverShard && (gap-counted > s.options.ClockJumpNanos ||
		gap < -s.options.ClockJumpNanos) {
		s.log.Warn("the wall clock moved while the broker was down, and nothing vouches for it: ages do not count that time",
			"gap_seconds", gap/1e9)
	}
	s.wall = s.stamp(s.wall, s.mono)
}

// watch takes a reading of both clocks. Ages never follow a wall clock that is set.
func (s *clockWatch) watch(wall, mono int64) {
	if s.firstWall == 0 {
		s.firstWall, s.firstMono = wall, mono
	}
	apart := (wall - s.firstWall) - (mono - s.firstMono)
	if jumped := apart > s.options.ClockJumpNanos ||
		apart < -s.options.ClockJumpNanos; jumped != s.jumped {
		s.jumped = jumped
		if jumped {
			s.log.Warn("the wall clock was set: ages go on by the monotonic clock", "apart_seconds",
				apart/1e9)
		} else {
			s.log.Info("the wall clock agrees with the monotonic clock again", "apart_seconds",
				apart/1e9)
		}
	}
	s.wall = s.stamp(wall, mono)
	if s.steady.Read(wall, mono) {
		s.saveAt = 0
	}
	if s.started && s.shard == clockSaverShard && mono >= s.saveAt {
		s.save()
	}
}

// clockSave is the job that writes meta/clock.
type clockSave struct {
	clock *clockWatch
	past  core.ClockPast
	err   error
}

// save has the file written; one write is under way at a time.
func (s *clockWatch) save() {
	if s.saving {
		return
	}
	j := &clockSave{clock: s, past: s.steady.Past(datafolder.ClockSynced(s.ports.Clock))}
	if s.ports.Workers.Submit(j) {
		s.saving, s.saveAt = true, s.mono+clockSaveNanos
	}
}

// settled has the last reading written once at a stop; true when that has ended.
func (s *clockWatch) settled() bool {
	if s.shard == clockSaverShard && !s.last && !s.saving {
		s.save()
		s.last = s.saving
		return false
	}
	return !s.saving
}

// Run writes the file and its copy.
func (j *clockSave) Run() {
	j.err = j.clock.folder.SaveClock(&j.past)
}

// Done has a failed write tried again with the next one: on a full disk the old file still
// tells most.
func (j *clockSave) Done() {
	j.clock.saving = false
	if j.err != nil && !errors.Is(j.err, core.ErrDiskFull) {
		j.clock.log.Warn("cannot save the clock state; will retry",
			"error", j.err)
	}
}

var _ core.Job = (*clockSave)(nil)
