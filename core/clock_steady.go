package core

import "math"

// SteadyClock computes the age of stored data, regardless of later changes to the wall clock. It
// alone decides how the wall clock affects data: retention, delays, and the expiry of groups and
// tombstones all use it.
//
// Stored data carries a wall-clock timestamp, but the clock may have been wrong then or may be
// wrong now: a machine can boot in 1970 or 2046 and be corrected later. The broker therefore keeps
// its own steady time, which cannot be set. While the process runs, steady time follows the
// monotonic clock. Across a restart, it advances by the downtime that the wall clock shows if that
// is plausible, and otherwise not at all. A ClockEra records how far the wall clock was ahead of
// steady time during one period. Eras convert stored timestamps to steady time, and the difference
// between two steady times is an age.
//
// If an age is ambiguous, the smaller one is used, because data that is kept too long can still be
// deleted later.
//
// If a crash lost an era, the data stored during it would have no known age. So data never carries
// a wall-clock time whose era is not on disk: Stamp returns the timestamp to use.
//
// Invariant: eras is never empty, and its last element contains the latest reading.
type SteadyClock struct {
	eras    []ClockEra
	base    int64 // steady time when the monotonic clock is 0
	begun   int64 // steady time when the process began
	skipped int64 // downtime shown by the wall clock that does not count toward ages

	wentBack       bool  // the wall clock went back during the last downtime, whose length is therefore unknown
	confirmed      bool  // Confirm has been called
	confirmedAhead int64 // the Ahead of the era that was confirmed
}

// ClockEra is a period during which the wall clock was not set.
type ClockEra struct {
	From, To int64 // its first and last reading, nanoseconds since the Unix epoch
	Ahead    int64 // the wall clock minus the steady time
}

// ClockState is the state of a SteadyClock that is kept across restarts.
type ClockState struct {
	Eras    []ClockEra // empty if nothing is known
	Skipped int64
	// Synced reports whether the wall clock was synchronized at the last reading.
	Synced bool
}

// ClockReading is one reading of the machine's clocks.
type ClockReading struct {
	Wall, Monotonic int64
	Synced          bool // a time service keeps the wall clock right
}

const (
	// clockStepMax is how far the wall clock may move relative to the monotonic clock before a new
	// era begins. It allows for a time service's routine adjustments, and for the two clocks not
	// being read at the same instant.
	clockStepMax = int64(1e9)
	// ClockErasMax limits the number of eras. Beyond it, the two adjacent eras that differ least
	// are merged.
	ClockErasMax = 64
	// clockFutureMax is how far in the future a stored timestamp must be before it is attributed to
	// an era that was lost in a crash.
	clockFutureMax = int64(24 * 3600e9)
)

// NewSteadyClock resumes from the state of an earlier process. gapMax is the longest downtime that
// is accepted on the evidence of the wall clock alone. Any downtime is accepted if the clock was
// synchronized both before and after it. gap is the downtime that the wall clock shows, and counted
// is the part of it that counts toward ages.
func NewSteadyClock(past ClockState, r ClockReading, gapMax int64) (c SteadyClock, gap,
	counted int64) {
	if len(past.Eras) == 0 { // there is nothing to compare the wall clock with
		return SteadyClock{eras: []ClockEra{{From: r.Wall, To: r.Wall}}, base: r.Wall - r.Monotonic,
			begun: r.Wall}, 0, 0
	}
	last := past.Eras[len(past.Eras)-1]
	gap = r.Wall - last.To
	if gap > 0 && (gap <= gapMax || past.Synced && r.Synced) {
		counted = gap
	}
	c = SteadyClock{eras: append([]ClockEra(nil), past.Eras...),
		base:    last.To - last.Ahead + counted - r.Monotonic,
		skipped: past.Skipped + max(0, gap) - counted, wentBack: gap < 0}
	c.begun = c.At(r.Monotonic)
	c.Read(r.Wall, r.Monotonic)
	return c, gap, counted
}

// Read records a reading of both clocks, and reports whether the wall clock was set since the
// previous reading.
func (c *SteadyClock) Read(wall, monotonic int64) bool {
	ahead := wall - c.At(monotonic)
	last := &c.eras[len(c.eras)-1]
	if step := ahead - last.Ahead; step >= -clockStepMax && step <= clockStepMax {
		last.From, last.To = min(last.From, wall), wall
		return false
	}
	c.eras = append(c.eras, ClockEra{From: wall, To: wall, Ahead: ahead})
	if len(c.eras) > ClockErasMax {
		c.merge()
	}
	return true
}

// Confirm is called once, when a cluster's other nodes have confirmed or corrected the latest reading. A wrong clock
// at startup hides the downtime, which makes earlier data look too young. Confirm adds that time, up to gapMax, to
// the ages of earlier eras (ADR 16).
func (c *SteadyClock) Confirm(gapMax int64) {
	c.confirmed, c.confirmedAhead = true, c.eras[len(c.eras)-1].Ahead
	for i := range c.eras {
		if hidden := c.confirmedAhead - c.eras[i].Ahead; hidden > 0 && hidden <= gapMax {
			c.eras[i].Ahead += hidden
		}
	}
}

// merge combines the two adjacent eras that differ least. It never changes the last era.
func (c *SteadyClock) merge() {
	least, at := int64(math.MaxInt64), 0
	for i := range c.eras[:len(c.eras)-2] {
		if apart := max(c.eras[i].Ahead, c.eras[i+1].Ahead) -
			min(c.eras[i].Ahead, c.eras[i+1].Ahead); apart < least {
			least, at = apart, i
		}
	}
	a, b := c.eras[at], c.eras[at+1]
	c.eras[at] = ClockEra{From: min(a.From, b.From), To: max(a.To, b.To),
		Ahead: min(a.Ahead, b.Ahead)}
	c.eras = append(c.eras[:at+1], c.eras[at+2:]...)
}

// At is the steady time at a reading of the monotonic clock.
func (c *SteadyClock) At(monotonic int64) int64 { return c.base + monotonic }

// Stamp returns the timestamp for data that is stored at the given reading. ahead is the Ahead of
// the last era on disk. After the clock is set, that era continues until the new one is on disk.
// A confirmed time is used at once, because other nodes don't know this node's eras.
func (c *SteadyClock) Stamp(wall, monotonic, ahead int64) int64 {
	continued := c.At(monotonic) + ahead
	if step := wall - continued; step >= -clockStepMax && step <= clockStepMax {
		return wall
	}
	if step := wall - c.At(monotonic) - c.confirmedAhead; c.confirmed && max(step, -step) <= clockStepMax {
		return wall
	}
	for i := range c.eras {
		if e := &c.eras[i]; e.Ahead == ahead {
			e.To = max(e.To, continued)
		}
	}
	return continued
}

// Schedule returns the time that delays are measured in. Unlike steady time, it counts all
// downtime: a record that is delivered early is not lost, and a record that is due tomorrow should
// not wait longer because the machine was off overnight.
func (c *SteadyClock) Schedule(monotonic int64) int64 { return c.At(monotonic) + c.skipped }

// Steady converts a stored wall-clock timestamp to steady time, using the era that contains it. If
// several eras do, it uses the one that gives the smallest age. If none does, it uses the nearest.
func (c *SteadyClock) Steady(wall int64) int64 {
	steady, _ := c.locate(wall)
	return steady
}

// locate is like Steady, but also returns the distance to the nearest era, or 0 within an era.
func (c *SteadyClock) locate(wall int64) (steady, nearest int64) {
	steady, nearest = math.MinInt64, math.MaxInt64
	for i := range c.eras {
		e := &c.eras[i]
		// Data stored since the last reading belongs to that reading's era.
		away := max(0, e.From-wall, wall-e.To-clockStepMax)
		if away < nearest || away == nearest && wall-e.Ahead > steady {
			steady, nearest = wall-e.Ahead, away
		}
	}
	return steady, nearest
}

// Age returns the age of a stored wall-clock timestamp, which may be negative. For a timestamp
// outside all known eras and more than a day in the future, it returns the age of this process,
// because all that is known is that the data was stored before the process started.
func (c *SteadyClock) Age(wall, monotonic int64) int64 {
	steady, away := c.locate(wall)
	age := c.At(monotonic) - steady
	if away > 0 && age < -clockFutureMax {
		return c.At(monotonic) - c.begun
	}
	return age
}

// AgeMax is like Age, but prefers the larger age if in doubt. It is for state that does more harm by expiring late
// than early. It counts downtime that only the wall clock shows. A timestamp that is more than skewMax in the future
// comes from another node's wrong clock, and its distance counts as its age.
func (c *SteadyClock) AgeMax(wall, monotonic, skewMax int64) int64 {
	steady, away := c.locate(wall)
	now := c.At(monotonic)
	age, byWall := now-steady, now+c.eras[len(c.eras)-1].Ahead-wall
	switch {
	case c.confirmed && max(age, byWall) < -skewMax:
		return -max(age, byWall)
	case (c.skipped > 0 || c.wentBack) && (steady <= c.begun+clockStepMax || away > 0):
		return max(c.Age(wall, monotonic), byWall)
	}
	return c.Age(wall, monotonic)
}

// Clone returns a copy for use by another thread.
func (c *SteadyClock) Clone() SteadyClock {
	clone := *c
	clone.eras = append([]ClockEra(nil), c.eras...)
	return clone
}

// State returns the state to save for the next process.
func (c *SteadyClock) State(synced bool) ClockState {
	return ClockState{Eras: append([]ClockEra(nil), c.eras...), Skipped: c.skipped, Synced: synced}
}

// Clock returns a Clock whose Now returns the steady time. Any thread may use it.
func (c *SteadyClock) Clock(machine Clock) Clock { return steadyAdapter{machine, c.base} }

type steadyAdapter struct {
	Clock
	base int64
}

// Now is the steady time.
func (s steadyAdapter) Now() int64 { return s.base + s.Monotonic() }
