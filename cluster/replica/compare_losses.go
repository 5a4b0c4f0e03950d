package replica

import "github.com/pulsemq/pulsemq/core"

// Replicas that have lost the same record stay corrupt, so none of them is a healthy source for the others. Their
// leader therefore compares their lost offsets. The followers take the records that only the leader has, and one that
// then lacks less takes over.

// CompareLosses asks the corrupt voters for their lost offsets, and offers them the ones that this leader has. A
// corrupt leader calls it periodically.
func (l *Replicated) CompareLosses() {
	p, own := l.partition(), l.log.LostOffsets()
	for i := range p.followers {
		f := &p.followers[i]
		if !p.isVoter(f.node) || !l.CorruptOn(f.node) {
			continue
		}
		if l.InSync(f.node) {
			l.requestLosses(f)
		}
		lost, _ := l.lostOn(f.node)
		if lacking := lost.Without(own); len(lacking) > 0 && !l.log.MayLackMore() {
			l.offerRepair(f.node, lacking[0].First)
		}
	}
}

// LossesWereCompared reports whether a leader has just asked this replica for its lost offsets.
func (l *Replicated) LossesWereCompared() bool { return l.replicator.now < l.comparedUntil }

// LacksLessOn reports whether a follower has all of this leader's offsets, and some that this leader has lost.
func (l *Replicated) LacksLessOn(node core.NodeID) bool {
	lost, known := l.lostOn(node)
	own := l.log.LostOffsets()
	return known && len(lost.Without(own)) == 0 && len(own.Without(lost)) > 0
}

// MayHaveLostOffsets reports whether node is another node that may have offsets which this leader has lost.
func (r *Replica) MayHaveLostOffsets(node core.NodeID) bool {
	l := r.replicated
	if l == nil || l.partition().followerIndex(node) < 0 {
		return false
	}
	lost, _ := l.lostOn(node) // empty until the node has responded
	return len(l.log.LostOffsets().Without(lost)) > 0
}
