package replica

// The periodic check skips idle partitions. Loading thousands of them into the CPU cache every
// second would be most of an idle node's work.

// isIdle reports whether a partition that was just checked has nothing pending.
func (p *partition) isIdle() bool {
	if p.savedPromise != p.Promise || p.log.DurableIndex() < p.log.Last().Index {
		return false
	}
	for i := range p.followers {
		if f := &p.followers[i]; f.state != stateReplicate || f.peer.node.unreachable ||
			f.acked < p.closed.Index {
			return false
		}
	}
	return p.role == roleFollower || p.leading() && p.active && p.confirmState == confirmNone
}

// wake returns a partition to the periodic check. Its followers were caught up until now.
func (r *Replicator) wake(s Slot) {
	if !r.idle[s] {
		return
	}
	r.idle[s] = false
	others := r.partitions[s].followers
	for i := range others {
		others[i].goalAt, others[i].caughtUpAt = r.now, r.now
	}
}

func (r *Replicator) wakeAll() {
	for s := range r.idle {
		r.wake(Slot(s))
	}
}

// Idle reports whether all of this leader's followers are reachable and fully caught up.
func (l *Replicated) Idle() bool { return l.replicator.idle[l.Slot] }
