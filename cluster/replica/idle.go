package replica

// A look passes over partitions for which it would do nothing: to fetch thousands of them into the
// processor's cache every second would be most of what an idle node does.

// isIdle says of a partition that has just been looked at that it waits for nothing.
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

// wake has a partition looked at again. Its followers have had everything until now.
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

// Idle says of a leader that all its followers are heard and have everything.
func (l *Replicated) Idle() bool { return l.replicator.idle[l.Slot] }
