package group

import (
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// These estimate the heap of both of a leader's instances.
const (
	groupMemoryBytes        = 1000
	memoryPerStoredByte     = 12
	memberMemoryBytes       = 2000 // a typical one; Coordinator.Changed records the rest
	subscriptionMemoryBytes = 250
	// A compiled pattern grows with its length, unless it has a count such as {100}.
	patternMemoryPerByte      = 400
	countedPatternMemoryBytes = 200 << 10
)

// CountMemory implements port.MemoryUser.
func (c *Coordinator) CountMemory(to *ledger.Usage) { to[ledger.Groups] += c.memory() }

func (c *Coordinator) memory() int {
	return len(c.ByName)*groupMemoryBytes + c.size*memoryPerStoredByte + c.extraMemory +
		c.indexes*indexMemoryBytes + c.indexBytes*memoryPerIndexByte
}

// extraMemory returns the memory that the size of the record doesn't cover.
func (g *Group) extraMemory() (bytes int) {
	if g.storesOutline() {
		return (g.fullSize() - g.outlineSize()) * memoryPerStoredByte
	}
	for _, s := range g.subscriptions {
		bytes += subscriptionMemoryBytes + len(g.Topics)/4
		if bytes += len(s.pattern) * patternMemoryPerByte; strings.Contains(s.pattern, "{") {
			bytes += countedPatternMemoryBytes
		}
	}
	return bytes
}

// When memory is full, new groups are rejected first, then new members, and only then the growth of a
// group that rebalances. The first two errors are retriable, but the last is not.

// reserveGroup returns an error if there is no memory for a new group and its first member.
func (c *Coordinator) reserveGroup(name string) *proto.Error {
	return c.partition.ReserveState(ledger.Groups, groupMemoryBytes+(newGroupSize+len(name))*memoryPerStoredByte,
		ledger.NewState.FollowedBy(memberMemoryBytes))
}

// reserveMember returns an error if a member is new to a group, and there is no memory for it.
func (c *Coordinator) reserveMember(e *groupState, id, instance string) *proto.Error {
	if e.Member(id) != nil || e.StaticMember(instance) != nil {
		return nil
	}
	return c.partition.ReserveState(ledger.Groups, memberMemoryBytes, ledger.ExistingState)
}

// growthMax returns how many bytes a group's record can grow before the memory runs out.
func (c *Coordinator) growthMax() int {
	return max(0, c.partition.StateRoom(ledger.Groups, ledger.Rebalance)) / memoryPerStoredByte
}
