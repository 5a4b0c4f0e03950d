package replica

// The periodic check skips idle partitions. Loading thousands of them into the CPU cache every
// second would be most of an idle node's work.

// isIdle reports whether a partition that was just checked has nothing pending.
func (p *partition) isIdle() bool {
	if p.kept != p.Promise || p.log.DurableIndex() < p.log.Last().Index {
		return false
	}
	for i := range p.others {
		if f := &p.others[i]; f.mode != streams || f.to.node.silent || f.held < p.closed.Index {
			return false
		}
	}
	return p.role == follows || p.leading() && p.active && p.asks == askNone
}

// wake returns a partition to the periodic check. Its followers were caught up until now.
func (r *Replicator) wake(s Slot) {
	if !r.idle[s] {
		return
	}
	r.idle[s] = false
	others := r.partitions[s].others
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
