package replica

import "time"

// Learners are filled within Limits.CopyRate, each in its turn. Voters never wait for it: a commit
// may depend on them.

// copyBytesPerTick also bounds one read for a learner, so that none waits long for its turn.
func (r *Replicator) copyBytesPerTick() int64 {
	return r.Limits.CopyRate / int64(time.Second/TickInterval)
}

// learns says that a follower counts for nothing in the epoch.
func (p *partition) learns(f *follower) bool { return p.peer(f.node) == nil }

// readThrottled reads for learners while the budget lasts. A read is charged with what it may
// find, and refunded when it has ended.
func (r *Replicator) readThrottled() {
	for n := r.throttled.count; n > 0 && r.copyBudget >= 0; n-- {
		id := *r.throttled.at(0)
		r.throttled.drop(1)
		p := &r.partitions[id.slot]
		if int(id.other) >= len(p.others) || p.others[id.other].stream != id.stream {
			continue
		}
		switch f := &p.others[id.other]; {
		case f.wants.partition != 0:
			r.readPiece(f.to, p.stored, f.wants, r.charge(pieceBytes))
			f.wants = want{}
		case f.to.node.takesCopies():
			r.readFor(id, f.to.node, r.charge(copyBytesMax))
		default:
			*r.throttled.push() = id
		}
	}
}

func (r *Replicator) charge(bytesMax int64) (charged int) {
	bytes := min(bytesMax, r.copyBytesPerTick())
	r.copyBudget -= bytes
	return int(bytes)
}

// refund corrects a charge by what was found; 0 was none.
func (r *Replicator) refund(charged, found int) {
	if charged > 0 {
		r.copyBudget += int64(charged - found)
	}
}
