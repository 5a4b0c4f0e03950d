package replica

import "time"

// Learners take turns copying within Limits.CopyRate. Voters are never throttled, because a commit
// may depend on them.

// streamOfPieces marks a queued request for a piece of a copy. That request outlasts the follower's
// stream, which restarts whenever the follower rejects an entry.
const streamOfPieces = 0

// copyBytesPerTick returns the budget per tick. It also caps one read, so no learner waits long.
func (r *Replicator) copyBytesPerTick() int64 {
	return r.Limits.CopyRate / int64(time.Second/TickInterval)
}

// isLearner reports whether a follower is a learner, which counts toward no quorum.
func (p *partition) isLearner(f *follower) bool { return p.member(f.node) == nil }

// readThrottled starts log reads for learners until the rate limit's budget is used up. Each read
// deducts its maximum size from the budget, and the unused part is refunded when it completes.
func (r *Replicator) readThrottled() {
	for n := r.throttled.Len(); n > 0 && r.copyBudget >= 0; n-- {
		id := r.throttled.Pop()
		p := &r.partitions[id.slot]
		if int(id.followerIndex) >= len(p.followers) {
			continue
		}
		switch f := &p.followers[id.followerIndex]; {
		case id.stream == streamOfPieces:
			if source := f.copy; source != nil && source.throttled {
				if source.throttled = false; f.peer != nil && source.mayRead() {
					r.readPiece(source, r.charge(pieceBytes))
				}
			}
		case id.stream != f.stream:
		case f.peer.node.hasCatchUpRoom():
			r.readForFollower(id, f.peer.node, r.charge(readBytesMax))
		default:
			r.throttled.Push(id)
		}
	}
}

func (r *Replicator) charge(bytesMax int64) (charged int) {
	bytes := min(bytesMax, r.copyBytesPerTick())
	r.copyBudget -= bytes
	return int(bytes)
}

// refund adjusts a charge to the bytes actually read. charged is 0 for an unthrottled read.
func (r *Replicator) refund(charged, found int) {
	if charged > 0 {
		r.copyBudget += int64(charged - found)
	}
}
