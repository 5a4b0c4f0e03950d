package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
)

const (
	clockSaveNanos = 5 * 60e9 // between saves while the wall clock is not changed
	// clockSaverShard writes meta/clock on behalf of all shards.
	clockSaverShard = core.ShardID(0)
)

// clockMonitor compares the wall clock with the monotonic clock.
type clockMonitor struct {
	*environment
	firstWall, firstMono int64 // at the first Tick
	jumped               bool  // the clocks have diverged since then
	saving               bool  // meta/clock is being written
	savingFinal          bool  // the final write of a shutdown has started
	saveAt               int64 // monotonic time of the next write

	cluster   *core.ClusterClock // nil on a single broker
	confirmed bool               // the steady clock knows that the cluster has confirmed the time
}

// start initializes the store's steady time, which is used to compute the age of data. If the wall
// clock moved while the broker was down, that time may not count toward the age of data. In that
// case start logs a warning. It blocks.
func (s *clockMonitor) start() {
	s.cluster, _ = s.ports.Clock.(*core.ClusterClock)
	var gap, counted int64
	s.steady, gap, counted = s.dataDir.SteadyClock(s.ports.Clock, s.options.ClockJumpNanos)
	if s.shard == clockSaverShard && (gap-counted > s.options.ClockJumpNanos ||
		gap < -s.options.ClockJumpNanos) {
		s.log.Warn("the system clock may be wrong, so retention ignores the broker's downtime",
			"gap_seconds", gap/1e9)
	}
	if s.shard == clockSaverShard {
		// Retry delays are stored in a time that includes this downtime, so save it before any shard serves.
		// Otherwise a crash could take it back, and they would last that much longer.
		state := s.steady.State(datadir.ClockSynced(s.ports.Clock))
		s.saved(s.dataDir.SaveClock(&state))
	}
	s.wall = s.stamp(s.wall, s.mono)
}

// confirm corrects the ages of stored data when the cluster first confirms the time.
func (s *clockMonitor) confirm() {
	if s.cluster == nil || s.confirmed || !s.cluster.Confirmed.Load() {
		return
	}
	wall, mono := s.cluster.Now(), s.cluster.Monotonic()
	s.steady.Read(wall, mono)
	s.steady.Confirm(s.options.ClockJumpNanos)
	s.confirmed, s.wall = true, wall
	if eras := s.steady.State(false).Eras; len(eras) > 1 {
		s.saveAt = 0
	}
}

// AgeMax returns the largest plausible age of a stored timestamp. A cluster node first waits for its peers to
// confirm the time, because its own clock may be wrong by years.
func (s *Store) AgeMax(stamp, mono int64) int64 {
	switch {
	case s.clock.cluster == nil:
		return s.steady.AgeMax(stamp, mono, 0)
	case s.clock.confirmed:
		return s.steady.AgeMax(stamp, mono, int64(s.clock.cluster.SkewMax))
	}
	return s.steady.Age(stamp, mono)
}

// observe processes a reading of both clocks. Setting the wall clock never affects ages.
func (s *clockMonitor) observe(wall, mono int64) {
	if s.firstWall == 0 {
		s.firstWall, s.firstMono = wall, mono
	}
	skew := (wall - s.firstWall) - (mono - s.firstMono)
	if jumped := skew > s.options.ClockJumpNanos ||
		skew < -s.options.ClockJumpNanos; jumped != s.jumped {
		s.jumped = jumped
		if jumped {
			s.log.Warn("the system clock jumped; retention ignores the jump", "apart_seconds",
				skew/1e9)
		} else {
			s.log.Info("the wall clock agrees with the monotonic clock again", "apart_seconds",
				skew/1e9)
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

// save starts writing meta/clock, unless a write is in progress.
func (s *clockMonitor) save() {
	if s.saving {
		return
	}
	past := s.steady.State(datadir.ClockSynced(s.ports.Clock))
	if s.ports.Workers.Submit(&funcJob{run: func() error { return s.dataDir.SaveClock(&past) }, done: s.saved}) {
		s.saving, s.saveAt = true, s.mono+clockSaveNanos
	}
}

// saveFinal saves the final reading during shutdown and reports whether that has finished.
func (s *clockMonitor) saveFinal() bool {
	if s.shard == clockSaverShard && !s.savingFinal && !s.saving {
		s.save()
		s.savingFinal = s.saving
		return false
	}
	return !s.saving
}

// saved does not retry a failed write, because the next save writes the file again. A full disk is
// not logged, because the old file is still mostly accurate.
func (s *clockMonitor) saved(err error) {
	s.saving = false
	if err != nil && !errors.Is(err, core.ErrDiskFull) {
		s.log.Warn("cannot save the clock state; will retry",
			"error", err)
	}
}
