package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// noteFollowerOffsets is called after each attempt to advance the commit index.
func (p *partition) noteFollowerOffsets(advanced bool) {
	for i := range p.followers {
		f := &p.followers[i]
		if advanced {
			f.offsetBeforeCommit = f.notedOffset
		}
		f.notedOffset = f.offset
	}
}

// AwaitedFollowers returns the voters that a leader waits for to commit the records below an offset,
// in ascending order. If the newest commit included those records, it returns the voters that still
// lacked them just before.
func (r *Replica) AwaitedFollowers(next core.Offset) (nodes []core.NodeID) {
	if r.replicated == nil || r.replicated.removed {
		return nil
	}
	p := r.replicated.partition()
	for i := range p.followers {
		f := &p.followers[i]
		has := f.offset
		if next <= r.log.CommitOffset() {
			has = f.offsetBeforeCommit
		}
		if has < next && p.isVoter(f.node) {
			nodes = append(nodes, f.node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// StoredOffset returns the offset below which this node's own log has reached a durability level.
func (r *Replica) StoredOffset(level core.Durability) core.Offset { return r.log.ReachedOffset(level) }
