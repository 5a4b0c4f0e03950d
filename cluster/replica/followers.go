package replica

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// lagMax is how far a follower may lag and still be in sync.
const lagMax = int64(3 * time.Second)

// progress tracks a follower's position. It is used for reporting and for moving leaders and
// replicas, never for committing.
type progress struct {
	acked  core.Index
	offset core.Offset // after the last record it acked in this epoch, or 0
	// These are earlier values of offset, for AwaitedFollowers.
	notedOffset, offsetBeforeCommit core.Offset
	// The stale field is set from the loss of a link until the follower reports its log end. The
	// follower may have restarted without the entries that it had acked.
	stale bool
	// The joined field is the commit index at the time the follower started following, or returned
	// as a suspect. The follower's lag is meaningless until its log reaches that index.
	joined core.Index
	// The goal field is the index that the follower must reach next: the leader's log end at time
	// goalAt. When the follower reaches it, goalAt is copied to caughtUpAt.
	goal               core.Index
	goalAt, caughtUpAt int64
}

func (f *progress) recordAck(n *sentEntry) {
	if n.index > f.acked {
		f.acked, f.offset = n.index, n.next
	}
}

// updateGoal sets a new goal once the current one is reached.
func (f *progress) updateGoal(end core.Index, now int64) {
	if f.acked >= f.goal {
		f.caughtUpAt, f.goal, f.goalAt = f.goalAt, end, now
	}
}

// setFollowers makes a leader replicate to the nodes of its leader assignment. Requests in flight
// refer to a follower by its index in p.followers, so a follower whose index changes starts a new
// stream.
func (r *Replicator) setFollowers(p *partition, a *LeaderAssignment) {
	gone := func(f follower) bool { return !a.Includes(f.node) }
	changed := slices.IndexFunc(p.followers, gone)
	if changed < 0 {
		changed = len(p.followers)
	}
	p.followers = slices.DeleteFunc(p.followers, gone)
	for _, node := range slices.Concat(a.Voters[:], a.Target[:], a.Base[:]) {
		if node != r.id && a.Includes(node) && p.followerIndex(node) < 0 {
			p.followers = append(p.followers, follower{node: node,
				progress: progress{joined: p.commit, goalAt: r.now, caughtUpAt: r.now}})
		}
	}
	for i := changed; i < len(p.followers); i++ {
		if source := p.followers[i].copy; source != nil {
			source.throttled = false
		}
		r.requestPromise(p, &p.followers[i])
	}
}

// lag returns how long a follower has been missing a committed entry.
func (r *Replicator) lag(p *partition, f *follower) int64 {
	switch {
	case f.acked >= p.commit:
		return 0
	case f.acked >= f.goal:
		return r.now - f.goalAt
	}
	return r.now - f.caughtUpAt
}

func (r *Replicator) inSync(p *partition, f *follower) bool {
	return p.leading() && f.peer != nil && !f.peer.node.unreachable && !f.stale &&
		f.acked >= max(p.epochStart, f.joined) && r.lag(p, f) <= lagMax
}

// InSync reports whether a node is in sync with this leader.
func (l *Replicated) InSync(node core.NodeID) bool {
	p := l.partition()
	at := p.followerIndex(node)
	return node == p.Node || at >= 0 && l.replicator.inSync(p, &p.followers[at])
}

// IsReachable reports whether a node is this one or was heard from recently.
func (l *Replicated) IsReachable(node core.NodeID) bool { return l.replicator.reaches(node) }

// KeepsUp reports whether this node follows a reachable leader and is not far behind it.
func (l *Replicated) KeepsUp() bool {
	p, r := l.partition(), l.replicator
	return p.role == roleFollower && p.matched > 0 && !r.node(p.Promise.Leader).unreachable &&
		(p.lagsSince == 0 || r.now-p.lagsSince <= lagMax)
}

// CommittedOn returns the last committed index that a node is known to have. For this leader, that is the
// commit index.
func (l *Replicated) CommittedOn(node core.NodeID) core.Index {
	p := l.partition()
	if node == p.Node {
		return p.commit
	}
	if at := p.followerIndex(node); at >= 0 {
		return min(p.commit, p.followers[at].acked)
	}
	return 0
}

// Follower is a leader's view of another replica. Lag counts only committed records.
type Follower struct {
	Node       core.NodeID
	Voter      bool // otherwise a learner, or about to be removed
	InSync     bool
	LagRecords int64
	LagBytes   int64 // estimated from the log's mean record size
	LagNanos   int64
}

// Followers returns the other replicas of a partition that this node leads.
func (r *Replica) Followers() (list []Follower) {
	if r.replicated == nil {
		return nil
	}
	p, replicator := r.replicated.partition(), r.replicated.replicator
	start := r.log.LocalStart() // followers never get what is only in the bucket
	for i := range p.followers {
		f := &p.followers[i]
		view := Follower{Node: f.node, Voter: p.isVoter(f.node), InSync: replicator.inSync(p, f),
			LagNanos: replicator.lag(p, f)}
		has := f.offset
		if epoch, ok := r.log.Epochs().Last(); ok && has == 0 && view.Voter {
			has = epoch.Offset // no ack in this epoch, so it lacks at least this epoch's records
		}
		if lacks := r.log.CommitOffset() - max(has, start); f.acked < p.commit && lacks > 0 {
			view.LagRecords = int64(lacks)
			view.LagBytes = int64(float64(r.log.TotalBytes()) * float64(lacks) /
				float64(r.log.EndOffset()-start))
		}
		list = append(list, view)
	}
	return list
}
