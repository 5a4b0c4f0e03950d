package replica

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// lagMax is how far a follower may be behind and still be in sync.
const lagMax = int64(3 * time.Second)

// progress is how far a follower has come. It is shown and decides when leaders and replicas move;
// nothing is committed by it.
type progress struct {
	held   core.Index
	offset core.Offset // behind the newest record that it has acked in this epoch; 0: none
	// joined is what was committed when it began to follow. Its lag counts from then, and says
	// nothing until it has come so far.
	joined core.Index
	// The leader's log ended at goal at the time goalAt; caughtUpAt is the time of the last goal
	// that was reached.
	goal               core.Index
	goalAt, caughtUpAt int64
}

func (f *progress) acked(n *note) {
	if n.index > f.held {
		f.held, f.offset = n.index, n.next
	}
}

// look sets the next goal when one is reached.
func (f *progress) look(end core.Index, now int64) {
	if f.held >= f.goal {
		f.caughtUpAt, f.goal, f.goalAt = f.goalAt, end, now
	}
}

// setFollowers has a leader replicate to the nodes of its appointment. A follower is known by its
// place to what is under way for it, so one that changes places begins anew.
func (r *Replicator) setFollowers(p *partition, a *Appointment) {
	gone := func(f follower) bool { return !a.Includes(f.node) }
	changed := slices.IndexFunc(p.others, gone)
	if changed < 0 {
		changed = len(p.others)
	}
	p.others = slices.DeleteFunc(p.others, gone)
	for _, node := range slices.Concat(a.Voters[:], a.Target[:], a.Base[:]) {
		if node != r.id && a.Includes(node) && p.other(node) < 0 {
			p.others = append(p.others, follower{node: node,
				progress: progress{joined: p.commit, goalAt: r.now, caughtUpAt: r.now}})
		}
	}
	for i := changed; i < len(p.others); i++ {
		r.ask(p, &p.others[i])
	}
}

// lag is for how long a follower has lacked something that is committed.
func (r *Replicator) lag(p *partition, f *follower) int64 {
	switch {
	case f.held >= p.commit:
		return 0
	case f.held >= f.goal:
		return r.now - f.goalAt
	}
	return r.now - f.caughtUpAt
}

func (r *Replicator) inSync(p *partition, f *follower) bool {
	return p.leading() && f.to != nil && !f.to.node.silent && f.held >= max(p.first, f.joined) &&
		r.lag(p, f) <= lagMax
}

// InSync says whether a node keeps up with this one, which leads.
func (l *Replicated) InSync(node core.NodeID) bool {
	p := l.partition()
	at := p.other(node)
	return node == p.Node || at >= 0 && l.replicator.inSync(p, &p.others[at])
}

// Hears says whether a node is this one, or not silent.
func (l *Replicated) Hears(node core.NodeID) bool {
	return node == l.replicator.id || !l.replicator.node(node).silent
}

// KeepsUp says whether this node follows a leader that it hears, and is not far behind it.
func (l *Replicated) KeepsUp() bool {
	p, r := l.partition(), l.replicator
	return p.role == follows && p.matched > 0 && !r.stalled && !r.node(p.Promise.Leader).silent &&
		(p.lagsSince == 0 || r.now-p.lagsSince <= lagMax)
}

// HoldsAll says whether the whole log is committed and on a node, which can lead at once then.
func (l *Replicated) HoldsAll(node core.NodeID) bool {
	p := l.partition()
	at := p.other(node)
	return at >= 0 && min(p.commit, p.others[at].held) >= l.log.LastIndex()
}

// Follower is another replica as its leader sees it. Lag is what it lacks of what is committed.
type Follower struct {
	Node       core.NodeID
	Voter      bool // else it is a learner, or about to be removed
	InSync     bool
	LagRecords int64
	LagBytes   int64 // by the mean size of the log's records
	LagNanos   int64
}

// Followers are the other replicas of a partition that this node leads.
func (r *Replica) Followers() (list []Follower) {
	if r.replicated == nil {
		return nil
	}
	p, replicator := r.replicated.partition(), r.replicated.replicator
	start := r.log.StartOffset()
	for i := range p.others {
		f := &p.others[i]
		shown := Follower{Node: f.node, Voter: p.isVoter(f.node), InSync: replicator.inSync(p, f),
			LagNanos: replicator.lag(p, f)}
		has := f.offset
		if epoch, ok := r.log.Epochs().Last(); ok && has == 0 && shown.Voter {
			has = epoch.Offset // it has not been heard in this epoch, and lacks that at least
		}
		if lacks := r.log.CommitOffset() - max(has, start); f.held < p.commit && lacks > 0 {
			shown.LagRecords = int64(lacks)
			shown.LagBytes = int64(float64(r.log.SizeBytes()) * float64(lacks) /
				float64(r.log.EndOffset()-start))
		}
		list = append(list, shown)
	}
	return list
}
