package replica

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// A replica that skipped corrupt entries during recovery has lost state, such as acks of jobs and
// producer sequences. If it served, it could redeliver finished jobs or store a batch twice. It may have
// the newest log, so it can still be assigned to lead. It then only replicates its entries, and passes
// its state to nobody, until a voter with the whole state takes over.
//
// The journal records the loss, because a new state file would hide it. A copy from such a leader inherits the
// mark until every voter is known to have lost the state.

// stateWaitMax is how long such a leader waits in one epoch. It allows for the restart of a node.
const stateWaitMax = int64(5 * time.Minute)

// offsetLostState is the offset in a corruption report which says that the follower has lost state.
const offsetLostState core.Offset = -1

// AwaitsWholeState reports whether this leader has lost state, and another voter may still take over
// with the whole state.
func (l *Replicated) AwaitsWholeState() bool {
	p := l.partition()
	return l.mayRegainState() && (!p.opened || l.replicator.now < p.openedAt+stateWaitMax)
}

// mayRegainState reports whether this leader has lost state that another voter may have. Its copies then
// inherit the mark, so that this voter repairs them too. Otherwise they don't, which accepts the loss.
func (l *Replicated) mayRegainState() bool {
	p := l.partition()
	return l.log.HasLostState() && slices.ContainsFunc(p.followers, func(f follower) bool {
		return p.isVoter(f.node) && f.state != stateNeedsCopy && !l.LostStateOn(f.node)
	})
}

// LostStateOn reports whether a node has lost state: this node, or a follower by its own report.
func (l *Replicated) LostStateOn(node core.NodeID) bool {
	p := l.partition()
	if node == p.Node {
		return l.log.HasLostState()
	}
	at := p.followerIndex(node)
	return at >= 0 && l.replicator.now < p.followers[at].stateLostUntil
}

// mayRepair reports whether a follower may replace its state with this leader's.
func (l *Replicated) mayRepair(node core.NodeID) bool {
	return !l.awaitsIntactSource(node) && (!l.log.HasLostState() || l.LostStateOn(node) && !l.AwaitsWholeState())
}
