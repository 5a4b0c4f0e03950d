package netio

// itemsPerTimeCheck is how many items of a request are handled between two readings of the clock.
const itemsPerTimeCheck = 32

// TimeSlice limits the time that a session spends on a large request in one turn. The zero value is a
// new slice.
type TimeSlice struct {
	items int
	end   int64
}

// Yield counts one item of work, and reports whether the slice is used up. If so, the session must
// return, and its Resume is called in the next turn, which starts without delay.
func (c *Conn) Yield(t *TimeSlice) bool {
	t.items++
	return t.items%itemsPerTimeCheck == 0 && c.yieldIfLate(t)
}

func (c *Conn) yieldIfLate(t *TimeSlice) bool {
	now := c.reactor.clock.Monotonic()
	if t.items == itemsPerTimeCheck { // a small request never reads the clock
		t.end = now + tickSlice
	}
	if now < t.end {
		return false
	}
	c.AwaitTurn()
	c.reactor.links[0].Reactor.Kick()
	return true
}
