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

// SteadyWall returns the time used for delays, in milliseconds. Setting the system clock does not
// affect it.
func (s *Shard) SteadyWall() int64 { return s.wallBase + s.Now/int64(time.Millisecond) }

// Due converts a SteadyWall time to a monotonic deadline.
func (s *Shard) Due(steadyWall int64) int64 {
	return (steadyWall - s.wallBase) * int64(time.Millisecond)
}

// Age returns the nanoseconds since a stored Stamp.
func (s *Shard) Age(stamp int64) int64 { return s.store.SteadyClock().Age(stamp, s.Now) }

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
