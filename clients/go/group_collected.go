package pulsemq

// In manual mode, a handler may return after it has merely collected its records for a later write. They count as
// processed, but only an ack or the application's own commit may store an offset past them.

// collectedRangesMax bounds the memory of a handler that never commits. Beyond it, a range also covers the gaps between
// records, so acks no longer release it, and the application must commit.
const collectedRangesMax = 1 << 14

// collect records that a handler has returned without acking the open records in [base, next).
func (p *groupPart) collect(base, next int64) {
	c := &p.collected
	for _, r := range p.open.ranges[p.open.search(base):] {
		if r.base >= next || base >= next {
			return
		}
		r = r.from(base)
		r.next = min(r.next, next)
		if c.hasFrom(r.base) {
			c.remove(r.base, r.next) // they may have been delivered before
		}
		if n := len(c.ranges); n >= collectedRangesMax && !c.hasFrom(r.base) {
			c.ranges[n-1].next = r.next
		} else {
			c.add(r)
		}
	}
}

// automaticCommit returns the position that the group may commit without a call by the application.
func (p *groupPart) automaticCommit() handedOut {
	c := &p.collected
	if c.remove(0, p.committed); c.hasBelow(p.processed) {
		return handedOut{c.first(), c.ranges[0].before}
	}
	return handedOut{p.processed, p.epoch}
}
