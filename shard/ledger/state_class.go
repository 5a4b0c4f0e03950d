package ledger

import "github.com/pulsemq/pulsemq/core/memory"

// StateClass says what a reservation is for, which decides how early a full ledger rejects it.
type StateClass struct {
	overdraftHalves          int
	held, following, ignored int
}

// A full ledger rejects these in order. Without an overdraft, it would stop the groups that it already has.
var (
	// NewState is admitted up to the limit.
	NewState = StateClass{}
	// ExistingState is the growth of something that was admitted earlier. It can use half of the overdraft.
	ExistingState = StateClass{overdraftHalves: 1}
	// Rebalance is growth that a client cannot retry. It can use the whole overdraft.
	Rebalance = StateClass{overdraftHalves: 2}
)

// Holding is for a partition or topic that already holds some memory. It must leave some room, so one that holds
// little can still grow after the large ones have stopped.
func (c StateClass) Holding(bytes int) StateClass {
	c.held = bytes
	return c
}

// FollowedBy is for state that is useless unless there is also room for the next reservations.
func (c StateClass) FollowedBy(bytes int) StateClass {
	c.following = bytes
	return c
}

// Ignoring treats some of the kind's memory as free, because that memory has a limit of its own.
func (c StateClass) Ignoring(bytes int) StateClass {
	c.ignored = bytes
	return c
}

// margin returns the room that must be left after a reservation. It is negative for an overdraft.
func (l *Ledger) margin(c StateClass) int {
	bytes := c.held/memory.StateHeadroomShare + c.following - c.ignored
	if c.overdraftHalves > 0 {
		bytes -= l.Share() / memory.StateOverdraftShare * c.overdraftHalves / 2
	}
	return bytes
}
