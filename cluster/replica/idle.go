package replica

// The periodic check, which runs about once a second, skips idle partitions. Otherwise, an idle
// node would spend most of its CPU time loading thousands of partitions into the CPU cache.

// isIdle reports whether a partition that was just checked has nothing pending.
func (p *partition) isIdle() bool {
	if p.savedPromise != p.Promise || p.log.DurableIndex() < p.log.Last().Index {
		return false
	}
	for i := range p.followers {
		if f := &p.followers[i]; f.state != stateReplicate || f.peer.node.unreachable ||
			f.acked < p.closed.Index || f.copy != nil {
			return false
		}
	}
	return p.role == roleFollower || p.leading() && p.active && p.confirmState == confirmNone
}

// wake ends a partition's idle state, so that the periodic check visits it again. The followers are
// recorded as caught up at this moment, so the idle time does not count as lag.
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
