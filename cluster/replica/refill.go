package replica

import "github.com/pulsemq/pulsemq/core"

// Refiller is a StateMachine that can fill an empty log from somewhere other than a replica. When a
// leader is about to open an epoch on an empty log, no replica of its quorum has any entries.
type Refiller interface {
	// Refilling reports whether the epoch must wait. The replicator asks again at each periodic
	// check, and after Replicated.Retry.
	Refilling(epoch core.Term) bool
}

// refilling reports whether the log's owner holds back the first entry of an empty log.
func (l *Replicated) refilling(epoch core.Term) bool {
	owner, ok := l.StateMachine.(Refiller)
	return ok && l.log.LastIndex() == 0 && owner.Refilling(epoch)
}

// Retry makes a leader try again to open its epoch.
func (l *Replicated) Retry() { l.replicator.Advanced(l.Slot) }

// GiveUpEpoch makes a leader that has not opened its epoch ask for a new election.
func (l *Replicated) GiveUpEpoch() {
	if p := l.partition(); p.IsOpening() {
		l.replicator.resign(l.Slot, p)
	}
}

// Refilled reports that a copy with committed entries has replaced the empty log. Everything that
// the replicas have told each other about their logs is out of date, so a leader starts over.
func (l *Replicated) Refilled() {
	p := l.partition()
	p.commit = l.log.LastIndex()
	if c := p.leader.peer; c != nil && c.Node == p.Promise.Leader {
		p.leader.responseDue = true
	}
	l.GiveUpEpoch()
	l.Retry()
}
