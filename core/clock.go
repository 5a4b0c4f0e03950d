package core

// Clock is the source of time. A state machine reads it once per Tick.
type Clock interface {
	// Now is the wall clock in nanoseconds since the Unix epoch. It may jump.
	Now() int64
	// Monotonic returns a nanosecond count that never decreases. Only differences are meaningful.
	Monotonic() int64
}

// SyncedClock is a Clock that can report whether its wall clock is trustworthy.
type SyncedClock interface {
	Clock
	// Synced reports whether a time service keeps the wall clock synchronized.
	Synced() bool
}
