package replica

import "github.com/pulsemq/pulsemq/core"

// Replica returns a replica's protocol state. The pointer is valid until the next call.
func (r *Replicator) Replica(s Slot) *State { return &r.partitions[s].State }

// IsLeader reports whether a replica may append.
func (r *Replicator) IsLeader(s Slot) bool { return r.partitions[s].leading() }

// CommittedIndex returns the commit index.
func (s *State) CommittedIndex() core.Index { return s.commit }
