package netio

// TimeSlice limits the time that a session spends on a large request in one turn. The zero value is a
// slice that starts at the first call to Yield.
type TimeSlice struct{ end int64 }

// Yield reads the clock, and reports whether the slice is used up. If so, the session must return. Its
// Resume is called in the next turn, which starts without delay.
func (c *Conn) Yield(t *TimeSlice) bool {
	now := c.reactor.clock.Monotonic()
	if t.end == 0 {
		t.end = now + tickSlice
	}
	if now < t.end {
		return false
	}
	c.AwaitTurn()
	c.reactor.links[0].Reactor.Kick()
	return true
}
