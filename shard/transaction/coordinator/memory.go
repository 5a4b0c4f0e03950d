package coordinator

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

const (
	// memoryPerStoredByte estimates the heap of both of a leader's instances for each byte that an open
	// transaction takes in a snapshot.
	memoryPerStoredByte = 8
	// writeMemoryBytes is about what a transaction's first write to a partition takes in all.
	writeMemoryBytes = 1800
)

// CountMemory implements port.MemoryUser.
func (c *Coordinator) CountMemory(to *ledger.Usage) {
	to[ledger.TransactionalIDs] += 2 * (c.idMemoryUsed() + cap(c.forgottenCommits.bits) +
		cap(c.finishedOffsets.ring)*finishedOffsetBytes)
	to[ledger.Transactions] += (c.bytes - c.idBytes()) * memoryPerStoredByte
}

// idBytes returns the part of bytes that is not for transactions.
func (s *state) idBytes() int {
	return min(s.bytes, s.idMemory+len(s.sorted)*(identityBytes-idMemoryBytes("", "")))
}

// reserve returns an error if there is no memory to add partitions to an ID's transaction. A new
// transaction must leave room for its own writes and for those of the open ones. They could otherwise
// all wait for each other's memory until they time out.
func (c *Coordinator) reserve(id *identity, partitions int) *proto.Error {
	class := ledger.NewState
	if id.open == nil {
		class = class.Holding(c.shard.Ledger.Used(ledger.Transactions)).FollowedBy(partitions * writeMemoryBytes)
	} else if partitions == 0 {
		return nil
	}
	return c.partition.ReserveState(ledger.Transactions, partitions*addEntryBytes*memoryPerStoredByte, class)
}
