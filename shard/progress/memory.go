package progress

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// These estimate the heap of both of a leader's instances.
const (
	logMemoryBytes      = 1500
	offsetMemoryBytes   = 340 // for each group
	memoryPerStoredByte = 3
)

// CountMemory implements port.MemoryUser.
func (cs *Log) CountMemory(to *ledger.Usage) { to[ledger.Groups] += logMemoryBytes + cs.memory() }

// memory includes the entries that are being written, as if each were a new group's.
func (cs *Log) memory() int {
	return (cs.Table.Groups()+min(cs.Writes, cs.Growth))*offsetMemoryBytes +
		(cs.Table.Bytes()+cs.Growth)*memoryPerStoredByte
}

// reserve returns an error if there is no memory for a group's entry. A group that the partition knows
// may overdraw the memory a little, so that its commits continue.
func (cs *Log) reserve(group string, growth int) *proto.Error {
	bytes := growth * memoryPerStoredByte
	if _, known := cs.Table.Get(group); known {
		return cs.ReserveState(ledger.Groups, bytes, ledger.ExistingState)
	}
	return cs.ReserveState(ledger.Groups, offsetMemoryBytes+bytes, ledger.NewState.Holding(cs.memory()))
}
