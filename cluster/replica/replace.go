package replica

import "github.com/pulsemq/pulsemq/core"

// A replica that could not be opened takes no part in the protocol, as if its node were down. Its files
// may have the only copy of committed entries, so they stay untouched until a leader says that it has
// all committed entries intact. The replica asks each time that a leader requests its promise.

// AwaitReplacement registers a replica that could not be opened. The replicator calls replace whenever
// the leader of an epoch allows it to start over, until replace is set to nil.
func (r *Replicator) AwaitReplacement(id core.PartitionID, replace func(leader core.NodeID, epoch core.Term)) {
	if r.unopened[id] = replace; replace == nil {
		delete(r.unopened, id)
	}
}

// reportUnopened asks a leader whether a replica may start over, if it waits for that.
func (r *Replicator) reportUnopened(c *peer, a promiseRequest) {
	if r.unopened[a.partition] != nil {
		r.respond(c, messageUnopened, appendPromiseRequest(c.responses.body, a))
	}
}

// handleUnopened allows a replica to start over if no committed entry depends on it.
func (r *Replicator) handleUnopened(c *peer, a promiseRequest) {
	_, p, at := r.findFollower(a.partition, c.Node)
	if at < 0 || c.node.shards == 0 || p.Promise.Epoch != a.epoch {
		return
	}
	p.followers[at].unopened = true
	if p.hasAllCommitted() {
		r.send(c, messageReplace, appendPromiseRequest(c.outbox.body, a))
	}
}

func (r *Replicator) handleReplace(from core.NodeID, a promiseRequest) {
	if replace := r.unopened[a.partition]; replace != nil {
		replace(from, a.epoch)
	}
}

// hasAllCommitted reports whether this leader has stored every committed entry, and knows of no
// corruption. Promises from half of the base prove that even before the epoch opens, because that half
// overlaps every majority. A partition with two replicas could otherwise never be repaired.
func (p *partition) hasAllCommitted() bool {
	if p.stored == nil || len(p.stored.corruptRanges()) > 0 {
		return false
	}
	if p.leading() {
		return p.log.DurableIndex() >= max(p.commit, p.epochStart)
	}
	all, promised := p.count(isBase, hasPromised)
	return p.IsOpening() && !p.baseReduced && 2*promised >= all && p.log.DurableIndex() >= p.log.Last().Index
}
