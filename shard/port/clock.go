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
