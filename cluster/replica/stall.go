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
//
// The journal's progress doesn't excuse a write to a segment. Its files are preallocated, so it may keep
// working while a stuck file system blocks the fsyncs of all segments.
func (r *Replicator) checkDisk() {
	r.checksWithoutProgress++
	r.checksWithoutDirect++
	var longestWait, longestDirectWait uint8
	for i, idle := range r.idle {
		p := &r.partitions[i]
		if idle || p.id == 0 {
			continue
		}
		durable, direct, wait := p.log.DurableIndex(), p.log.DirectIndex(), p.checkWait()
		if durable != p.durableAtCheck {
			if direct > p.durableAtCheck {
				r.checksWithoutDirect = 0
			}
			p.durableAtCheck, r.checksWithoutProgress = durable, 0
		}
		longestWait = max(longestWait, wait)
		if direct > durable {
			longestDirectWait = max(longestDirectWait, wait)
		}
	}
	r.stalled = longestWait >= stuckChecksMin ||
		longestWait >= stalledChecksMin && r.checksWithoutProgress >= stalledChecksMin ||
		longestDirectWait >= stalledChecksMin && r.checksWithoutDirect >= stalledChecksMin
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
