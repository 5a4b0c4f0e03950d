package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// After a power loss, any replica of a topic without fsync may have the only copy of an entry, so a
// new epoch waits for all of them. After Limits.SuspectTimeout it opens without the absent ones,
// which Kafka calls an unclean election. A replica that returns later may have applied entries that
// the others have replaced. Applied entries cannot be truncated, so it copies the leader's log.
//
// A leader doesn't wait for a replica that is too corrupt to open, unless the timeout is unlimited.

// awaitSuspects runs in each periodic check of a leader.
func (r *Replicator) awaitSuspects(s Slot, p *partition) {
	if p.synced || !p.WaitsForSuspects() {
		return
	}
	futile := r.Limits.SuspectTimeout != core.DurationUnlimited && p.awaitsOnlyUnopened()
	if futile || time.Duration(p.suspectChecks)*ticksPerCheck*TickInterval >= r.Limits.SuspectTimeout {
		p.CountSuspects()
		r.ports.Owner.UncleanElection(s)
	}
	p.suspectChecks++
}

// awaitsOnlyUnopened reports whether every replica of the base that can be opened has responded.
func (p *partition) awaitsOnlyUnopened() bool {
	for _, m := range p.members {
		at := p.followerIndex(m.node)
		if m.flags&(isBase|hasResponded) == isBase && (at < 0 || !p.followers[at].unopened) {
			return false
		}
	}
	return true
}

// diverges reports whether e conflicts with a committed entry. It is always false unless the log
// belongs to the storage engine.
func (p *partition) diverges(e *Entry) bool { return p.stored != nil && p.Diverges(e, p.log) }

// replaceDiverged makes a follower copy the log of its promised leader.
//
// A sync topic has no unclean elections. If its leader contradicts a committed entry, some disk was
// rolled back, and this replica may have the only copy of acknowledged messages. It is set aside
// instead: it keeps its log and accepts no entries until an operator removes it.
//
// The topic may have been raised to sync after an unclean election. The unsynced argument is set if the
// contradicting entry shows that. Entries from before core.LevelJobs don't, so the replica is then set
// aside until the durability is lowered again.
func (r *Replicator) replaceDiverged(s Slot, p *partition, leader *peer, unsynced bool) {
	p.leader.peer = leader
	if p.synced && !unsynced {
		if r.setAside(p, p.Promise.Epoch); p.logCopy != nil {
			r.endCopy(p.logCopy)
		}
		if !p.setAsideReported {
			p.setAsideReported = true
			r.ports.Owner.Diverged(s)
		}
		return
	}
	if p.setAsideIn != 0 {
		r.setAside(p, 0)
	}
	if f := p.logCopy; f != nil && (f.isRepair || f.resumed) {
		r.endCopy(f) // it has entries that the leader lacks
	}
	if r.queueCopy(p, leader, false); p.logCopy != nil && !p.awaitsCopy() {
		p.logCopy.divergedIn = p.Promise.Epoch
		r.ports.Owner.Diverged(s)
	}
}

// setAside sets a replica aside in an epoch, or releases it if epoch is 0. This survives a restart.
func (r *Replicator) setAside(p *partition, epoch core.Term) {
	p.setAsideIn, p.setAsideReported = epoch, p.setAsideReported && epoch != 0
	if l := p.stored; l != nil {
		l.store.SetAside(l.log, epoch != 0)
	}
}

// awaitsCopy reports whether a follower cannot accept entries because its log has diverged from the
// leader's. Such a follower does not respond to the leader, which keeps the leader from sending
// entries.
func (p *partition) awaitsCopy() bool {
	return p.logCopy != nil && p.logCopy.divergedIn == p.Promise.Epoch ||
		p.setAsideIn != 0 && p.setAsideIn == p.Promise.Epoch
}

// SetAside reports whether the replica has stopped following to protect committed entries.
func (l *Replicated) SetAside() bool { return l.partition().setAsideIn != 0 }

// DivergedAt returns the first offset that the leader lacks. It is valid during Owner.Diverged.
func (l *Replicated) DivergedAt() core.Offset { return l.partition().divergedAt }
