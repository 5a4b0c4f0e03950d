package world

import "time"

// clock is the simulated time. Monotonic time advances from event to event and survives node
// restarts, as on a real machine. The wall clock may jump.
type clock struct {
	Elapsed int64 // monotonic time
	ahead   int64 // the true wall clock minus monotonic time
	Wrong   int64 // the simulated wall clock minus the true one
}

// epoch is the start time of every simulation.
var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).UnixNano()

func newClock() *clock { return &clock{Elapsed: 1e9, ahead: epoch - 1e9} }

// Now is the wall clock.
func (c *clock) Now() int64 { return c.Elapsed + c.ahead + c.Wrong }

// Monotonic never goes back.
func (c *clock) Monotonic() int64 { return c.Elapsed }

// Never is a duration longer than any run.
const Never = int64(3600e9)

// clockSlack exceeds the clock difference between any two nodes, unless a fault sets their clocks.
const clockSlack = 500e6

// SkewMax is the most that the clock fault moves a clock, and SmallSkewMax the most where a run's checks
// depend on the time. Two small skews can differ by enough for a broker to notice that its clock was set.
const SkewMax, SmallSkewMax = 600e9, 1e9
