package coordinator

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file keeps one principal from taking all transactional IDs. An ID belongs to the principal that
// last used it. That is not stored, so after a leader change, an ID belongs to nobody until it is used.

// holdings are a principal's IDs in one coordinator.
type holdings struct{ ids, reused, memory int }

// claim makes the sender of a producer's command the owner of its ID.
func (c *Coordinator) claim(k *call) {
	byProducer := k.Op == mail.TransactionInit || k.Op == mail.TransactionAdd || k.Op == mail.TransactionEnd
	if byProducer && k.Owner.Principal != "" {
		if id := c.byName[k.ID]; id != nil {
			id.owner = k.Owner.Principal
		}
	}
}

// admitOwner returns an error if a principal cannot have another ID of the given size. It may have its
// part of its quota, and three quarters of the coordinator's space. At either limit, the new ID replaces
// an idle one of the same principal.
func (c *Coordinator) admitOwner(owner mail.IDOwner, bytes int) *proto.Error {
	idsMax := len(c.sorted) + 1
	if owner.IDsMax > 0 {
		idsMax = (owner.IDsMax + core.TransactionsPartitions - 1) / core.TransactionsPartitions
	}
	// Even the longest IDs take only about two thirds of their memory in a snapshot.
	memoryMax := min(c.idMemoryMax(), core.TransactionsBytesMax/2*3) / 4 * 3
	if owner.Principal == "" || len(c.sorted) < idsMax && c.idMemory+bytes <= memoryMax {
		return nil
	}
	has := c.holdingsOf(owner.Principal)
	// A principal that is above a limit already only has to make up for the new ID.
	idsLeft, memoryLeft := max(0, idsMax-has.ids), max(0, memoryMax-has.memory)
	for idsLeft < 1 || memoryLeft < bytes {
		id := c.oldestOf(owner.Principal, has)
		switch {
		case id != nil:
			idsLeft, memoryLeft = idsLeft+1, memoryLeft+idMemoryBytes(id.name, id.client)
			c.evict(id)
		case idsLeft < 1:
			err := port.Overloaded(fmt.Sprintf("%s has reached its quota of %d transactional IDs (%d in each coordinator), and all are in use or were used in the last minute: use fewer IDs, or raise the quota with pulsectl quota set --transactional-ids",
				owner.Principal, owner.IDsMax, idsMax))
			err.Limit = uint64(owner.IDsMax)
			return err
		default:
			c.shard.Ledger.Reject(0)
			return errShareUsed
		}
	}
	return nil
}

var errShareUsed = port.Overloaded("this user has three quarters of the coordinator's memory for transactional IDs, and all of its IDs are in use or were used in the last minute: use fewer IDs, or raise memory.limit")

func (c *Coordinator) holdingsOf(principal string) (has holdings) {
	for _, id := range c.sorted {
		if id.owner == principal {
			has.ids++
			has.memory += idMemoryBytes(id.name, id.client)
			if id.class == reusedByKafka {
				has.reused++
			}
		}
	}
	return has
}

// oldestOf returns the principal's ID that is next to be evicted, or nil. Like spared, it keeps the IDs of
// long-lived Kafka producers unless they are the majority. It always keeps the ID of a connected client.
func (c *Coordinator) oldestOf(principal string, has holdings) *identity {
	for class := range inUse {
		if class == reusedByKafka && has.reused <= has.ids/2 {
			continue
		}
		for e := c.byUse[class].Front(); e != nil; e = e.Next() {
			id := e.Value.(*identity)
			if c.shard.Age(id.usedAt) < int64(class.evictionAge()) {
				break
			}
			if id.owner == principal && id.session == nil {
				return id
			}
		}
	}
	return nil
}
