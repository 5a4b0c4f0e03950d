package core

// GroupLimit is a limit that a group has reached. A metric reports its number.
type GroupLimit uint8

// The limits of a group.
const (
	GroupLimitNone GroupLimit = iota
	GroupLimitMembers
	GroupLimitSize
	_ // unused, so that the other numbers stay the same
	GroupLimitCoordinator
	GroupLimitMemory
)

// String says what the limit is, and what to do.
func (l GroupLimit) String() string {
	switch l {
	case GroupLimitMembers:
		return "it has 1,000 consumers: run fewer, or split the group"
	case GroupLimitSize:
		return "its subscriptions and assignments are too large: split its topics among several groups"
	case GroupLimitCoordinator:
		return "its coordinator is full: delete unused groups"
	case GroupLimitMemory:
		return "the broker has no memory for it: raise memory.limit"
	}
	return "the coordinator's log says which"
}
