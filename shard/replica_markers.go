package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
)

// Transactions returns the committed state's aborted ranges and stable offset. See
// segment.TransactionOwner.
func (r *localReplica) Transactions() (recent *aborted.Table, stable core.Offset) {
	t := r.applied.Transactions
	if t == nil {
		return nil, 0
	}
	return t.Aborted(), t.ReadLimit()
}
