package port

import "time"

// ReadClock reads the clocks at the start of a turn. The whole turn uses these times.
func (s *Shard) ReadClock() {
	s.Now, s.Wall = s.Ports.Clock.Monotonic(), s.Ports.Clock.Now()
	s.Stamp = s.store.Stamp(s.Wall, s.Now)
}

// StampMillis is Stamp in milliseconds.
func (s *Shard) StampMillis() int64 { return s.Stamp / int64(time.Millisecond) }

// WallMillis is the wall clock in milliseconds.
func (s *Shard) WallMillis() int64 { return s.Wall / int64(time.Millisecond) }

// SteadyNow returns the steady time in milliseconds: the broker's own clock, which cannot be set.
func (s *Shard) SteadyNow() int64 {
	return s.store.SteadyClock().At(s.Now) / int64(time.Millisecond)
}

// SteadyOf converts a stored wall-clock timestamp to steady time, in milliseconds. Expiry is
// compared in steady time; core.SteadyClock explains why.
func (s *Shard) SteadyOf(wallMillis int64) int64 {
	return s.store.SteadyClock().Steady(wallMillis*int64(time.Millisecond)) /
		int64(time.Millisecond)
}

// DelayClock measures the retry delays that a partition's log stores. It advances with the monotonic
// clock, so setting the system clock does not affect it. Its value is its time, in milliseconds, when the
// monotonic clock was 0.
type DelayClock int64

// NewDelayClock returns the clock for a partition that the shard begins to serve. In a cluster, it starts
// from the time that the nodes agree on, because other leaders have stored the log's delays. A node's own
// steady time would forever keep the error of a clock that was wrong at one startup.
func (s *Shard) NewDelayClock() DelayClock {
	if c := s.Ports.ClusterClock; c != nil && c.Agreed() != 0 {
		return DelayClock(c.Agreed() / int64(time.Millisecond))
	}
	return DelayClock(s.wallBase)
}

// At returns the time in milliseconds at a reading of the monotonic clock.
func (c DelayClock) At(monotonic int64) int64 { return int64(c) + monotonic/int64(time.Millisecond) }

// Due converts a time of this clock to a monotonic deadline.
func (c DelayClock) Due(at int64) int64 { return (at - int64(c)) * int64(time.Millisecond) }

// Age returns the nanoseconds since a stored Stamp.
func (s *Shard) Age(stamp int64) int64 { return s.store.SteadyClock().Age(stamp, s.Now) }

// AgeMax is like Age, but prefers the larger age if the clocks leave a doubt.
func (s *Shard) AgeMax(stamp int64) int64 { return s.store.AgeMax(stamp, s.Now) }

// uptime records when the shard stopped and started, so that the time in between can be left out.
type uptime struct {
	lastStamp int64 // the newest that recovery has found
	since     int64 // monotonic; valid once up is set
	up        bool
}

// RecoveredStamp records that the shard was running at the time of a stored Stamp.
func (s *Shard) RecoveredStamp(stamp int64) { s.uptime.lastStamp = max(s.uptime.lastStamp, stamp) }

// EndDowntime is called when recovery has finished.
func (s *Shard) EndDowntime() { s.uptime.since, s.uptime.up = s.Ports.Clock.Monotonic(), true }

// UptimeSince returns how long the shard has served since a monotonic time.
func (s *Shard) UptimeSince(monotonic int64) time.Duration {
	if !s.uptime.up {
		return 0
	}
	return time.Duration(s.Now - max(monotonic, s.uptime.since))
}

// IdleTime is like Age, but excludes the last downtime, during which no client could reach the shard.
func (s *Shard) IdleTime(stamp int64) time.Duration {
	u, idle := &s.uptime, s.Age(stamp)
	if stamp <= u.lastStamp {
		if idle -= s.Age(u.lastStamp); u.up {
			idle += max(0, s.Now-u.since)
		}
	}
	return time.Duration(idle)
}
