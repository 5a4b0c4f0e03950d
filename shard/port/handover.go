package port

import (
	"slices"
	"time"
)

// HandoverWaitMax is how long a leader with a corrupt log waits for a healthy replica to take over,
// before it decides the outcome of transactions itself. It allows for a restart of that replica's
// node. If the node stays down, clients are blocked no longer than this.
const HandoverWaitMax = 5 * time.Minute

// HasHealthyReplica reports whether this log is corrupt, and another voter's may not be.
func (p *Partition) HasHealthyReplica() bool {
	return len(p.Replica.CorruptRanges()) > 0 && p.IntactElsewhere()
}

// MayRegainRecords reports whether another voter may have records that this log has lost. That voter takes over.
func (p *Partition) MayRegainRecords() bool {
	return p.HasHealthyReplica() ||
		slices.ContainsFunc(p.Topic.Partitions[p.Number].Voters, p.Replica.MayHaveLostOffsets)
}

// IntactElsewhere reports whether another voter's log is not known to be corrupt.
func (p *Partition) IntactElsewhere() bool {
	return slices.ContainsFunc(p.Topic.Partitions[p.Number].Voters, p.Replica.IntactOn)
}
