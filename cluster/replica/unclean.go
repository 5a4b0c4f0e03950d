package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// After a loss of power any replica of a topic without syncs may be the only one that has kept an
// entry, so an epoch waits for all. One that stays away is given up after Limits.SuspectTimeout:
// what Kafka calls an unclean election. If it returns, it may have applied entries that the others
// have replaced. Nothing that is applied can be cut, so it takes a copy.

// awaitSuspects is due with each look at a leader.
func (r *Replicator) awaitSuspects(s Slot, p *partition) {
	if p.synced || !p.WaitsForSuspects() {
		return
	}
	if time.Duration(p.suspectLooks)*ticksPerLook*TickInterval >= r.Limits.SuspectTimeout {
		p.CountSuspects()
		r.ports.Owner.Unclean(s)
	}
	p.suspectLooks++
}

// diverges says whether an entry contradicts what a log that can be copied has committed.
func (p *partition) diverges(e *Entry) bool { return p.stored != nil && p.Diverges(e, p.log) }

// replaceDiverged has a follower copy the log of the leader that it has promised.
//
// A topic with syncs has no unclean elections. If its leader contradicts a committed entry, some
// disk has gone back in time, and this replica may have the only copy of acknowledged messages. It
// is set aside instead: it keeps its log and takes nothing until an operator removes it.
//
// Only the current durability is known here, so a replica is also set aside if its topic was raised
// to sync after an unclean election. Lowering the durability again lets it take the copy.
func (r *Replicator) replaceDiverged(s Slot, p *partition, leader *contact) {
	p.leader.contact = leader
	if p.synced {
		known := p.setAsideIn != 0
		if r.setAside(p, p.Promise.Epoch); p.fill != nil {
			r.endFill(p.fill)
		}
		if !known {
			r.ports.Owner.Diverged(s)
		}
		return
	}
	if r.queueFill(p, leader, false); p.fill != nil && !p.awaitsCopy() {
		p.fill.divergedIn = p.Promise.Epoch
		r.ports.Owner.Diverged(s)
	}
}

// setAside sets a replica aside in an epoch, or releases it if the epoch is 0. A restart keeps that.
func (r *Replicator) setAside(p *partition, epoch core.Term) {
	p.setAsideIn = epoch
	if l := p.stored; l != nil && (r.Safeguards || epoch == 0) {
		l.store.SetAside(l.log, epoch != 0)
	}
}

// awaitsCopy says that entries are of no use to a follower. Its leader sends none until it answers.
func (p *partition) awaitsCopy() bool {
	return p.fill != nil && p.fill.divergedIn == p.Promise.Epoch ||
		p.setAsideIn != 0 && p.setAsideIn == p.Promise.Epoch
}

// SetAside reports whether the replica has stopped following to protect committed entries.
func (l *Replicated) SetAside() bool { return l.partition().setAsideIn != 0 }
