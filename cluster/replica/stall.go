package replica

const (
	// stalledChecksMin is the number of checks for which a disk may complete none of the waiting writes.
	stalledChecksMin = 2

	// stuckChecksMin is the number of checks for which one write may wait while the disk completes others.
	// A saturated disk keeps a write waiting for seconds, and a new leader would only add to the load.
	stuckChecksMin = 10
)

// Stalled reports whether this shard's disk is making no progress, so other nodes should lead.
func (r *Replicator) Stalled() bool { return r.stalled }

// checkDisk is the part of the periodic check that decides whether the disk has stalled.
func (r *Replicator) checkDisk() {
	r.checksWithoutProgress++
	var longestWait uint8
	for i, idle := range r.idle {
		p := &r.partitions[i]
		if idle || p.id == 0 {
			continue
		}
		if durable := p.log.DurableIndex(); durable != p.durableAtCheck {
			p.durableAtCheck, r.checksWithoutProgress = durable, 0
		}
		longestWait = max(longestWait, p.checkWait())
	}
	r.stalled = longestWait >= stuckChecksMin ||
		longestWait >= stalledChecksMin && r.checksWithoutProgress >= stalledChecksMin
}

// checkWait returns the number of checks for which the same entry, or a promise, has waited for the disk.
func (p *partition) checkWait() uint8 {
	if p.savedPromise == p.Promise && p.log.DurableIndex() >= min(p.awaitedIndex, p.log.Last().Index) {
		p.awaitedIndex, p.stalledChecks = p.log.Last().Index, 0
	} else {
		p.stalledChecks = min(p.stalledChecks+1, stuckChecksMin)
	}
	return p.stalledChecks
}
