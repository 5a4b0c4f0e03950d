package replica

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// TickInterval is how often Tick must be called.
	TickInterval = 100 * time.Millisecond

	// ticksPerCheck is the interval of the periodic check, which retries lost or rejected requests.
	ticksPerCheck = 10

	// quorumTimeout is how long a leader keeps leading without hearing from a majority, unless
	// SetLost ends that sooner.
	quorumTimeout = int64(time.Second)

	// tickLateMax caps how much of the time between two ticks counts toward another node's timeout.
	// If this process was suspended, it thus has time to read the waiting messages before it
	// considers their senders unreachable.
	tickLateMax = int64(3 * TickInterval)
)

// Tick runs the timers. now is a monotonic time.
func (r *Replicator) Tick(now int64) {
	late := max(0, now-r.now-tickLateMax)
	r.now = now
	r.ticks++
	r.copyBudget = min(r.copyBudget, 0) + r.copyBytesPerTick()
	silence := false
	for _, n := range r.nodes {
		n.paused = false
		n.sampleDelay(r.ticks)
		n.lastHeard += late
		was := n.unreachable
		n.unreachable = now-n.lastHeard >= quorumTimeout
		silence = silence || n.unreachable && !was
	}
	for _, id := range r.retries {
		if p := &r.partitions[id.slot]; int(id.followerIndex) < len(p.followers) &&
			p.followers[id.followerIndex].stream == id.stream {
			r.requestPromise(p, &p.followers[id.followerIndex])
		}
	}
	r.retries = r.retries[:0]
	r.sendCommitNotices()
	r.tickCopies()
	r.announceFull()
	r.expireDistrust()
	check := r.ticks%ticksPerCheck == 0
	if !check && !silence { // a quorum can be lost only when another node falls silent
		return
	}
	if silence || r.store != nil && r.store.HasSeenCorruption() {
		r.wakeAll()
	}
	for i, idle := range r.idle {
		if idle {
			continue
		}
		p := &r.partitions[i]
		if check {
			r.reportCorruption(p)
		}
		switch {
		case p.id == 0 || p.role == roleFollower:
		case !p.HasQuorum(r.reaches):
			r.resign(Slot(i), p)
		case check:
			r.checkLeader(Slot(i), p)
		}
		r.idle[i] = check && p.id != 0 && !p.dirty && p.isIdle()
	}
}

// reaches reports whether a node is this one, or has been heard from recently.
func (r *Replicator) reaches(node core.NodeID) bool {
	return node == r.id || !r.node(node).unreachable && !slices.Contains(r.lost, node)
}

// SetLost sets the nodes from which this node is cut off (link.Verdict.Lost). Leaders that have no quorum
// without them resign at once, so that their clients look for the new leaders.
func (r *Replicator) SetLost(nodes []core.NodeID) {
	if r.lost = nodes; len(nodes) == 0 {
		return
	}
	r.wakeAll()
	for i := range r.partitions {
		if p := &r.partitions[i]; p.id != 0 && p.role != roleFollower && !p.HasQuorum(r.reaches) {
			r.resign(Slot(i), p)
		}
	}
}

// checkLeader is a leader's periodic check. It retries requests that got no response.
func (r *Replicator) checkLeader(s Slot, p *partition) {
	p.activeReported, p.fetchingTail = false, false
	for i := range p.followers {
		if f := &p.followers[i]; f.state == stateProbe && (p.opened || !f.responded) {
			r.requestPromise(p, f)
		}
		if p.followers[i].state == stateNeedsCopy {
			r.offerCopy(s, p, i)
		}
		if f := &p.followers[i]; f.copy != nil && !f.copy.throttled && r.now >= f.copyingUntil {
			f.copy = nil
		}
		r.requestConfirmation(p, &p.followers[i])
		p.followers[i].updateGoal(p.closed.Index, r.now)
	}
	r.awaitSuspects(s, p)
	r.awaitWholeBase(s, p)
	r.resignIfFull(s, p)
	r.discardBlocked(s, p)
	r.checkBacklog(p)
	if !p.active || !p.opened {
		r.markDirty(s, p)
	}
}

// queueCommitNotice schedules sending the commit index to the followers, unless an entry carries it
// first.
func (r *Replicator) queueCommitNotice(s Slot, p *partition) {
	if p.commitNotice == commitNoticeNone {
		p.commitNotice = commitNoticeQueued
		r.commitNotices = append(r.commitNotices, s)
	}
}

// sendCommitNotices sends the commit indexes that no entry has carried for a whole tick. After
// that, an idle partition costs nothing.
func (r *Replicator) sendCommitNotices() {
	list := r.commitNotices
	r.commitNotices = r.scratchSlots[:0]
	for _, s := range list {
		p := &r.partitions[s]
		due := p.commitNotice == commitNoticeDue
		if p.commitNotice = commitNoticeNone; !p.leading() {
			continue
		}
		if !due {
			p.commitNotice = commitNoticeDue
			r.commitNotices = append(r.commitNotices, s)
			continue
		}
		sent := p.sentCommit == p.commit
		p.sentCommit = p.commit
		for i := range p.followers {
			f := &p.followers[i]
			if f.state == stateReplicate && (!sent || f.needsCommitNotice) {
				f.needsCommitNotice = !r.addToBatch(s, p, i, p.closed, 0, nil, nil)
			}
			if f.needsCommitNotice && p.commitNotice == commitNoticeNone {
				p.commitNotice = commitNoticeDue
				r.commitNotices = append(r.commitNotices, s)
			}
		}
	}
	r.scratchSlots = list
}
