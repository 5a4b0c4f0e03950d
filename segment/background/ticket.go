package background

import "time"

const (
	// costUnit is the resolution of costs. A cost is in bytes of a transfer that would take as long.
	costUnit = 4 << 10
	// syncCost is the cost of an fsync, and of any other change of metadata.
	syncCost = 32 << 10
	// discardRatio is how many freed bytes cost as much as one that is written.
	discardRatio = 4

	// pollNanos is how often the next in line checks whether another thread's piece has finished.
	pollNanos = int64(50 * time.Microsecond)

	// waitNanosMax is how long the line may be stuck before it is reset. An operation or a thread that
	// hangs would otherwise keep its part of the window, and could stop all background work.
	waitNanosMax = int64(100 * time.Millisecond)
)

// line is the node's queue for the window, first come, first served. It consists of two wrapping sums
// of costs, and fits in one atomic word. A reset starts a new epoch: earlier tickets may then start,
// and no longer count.
type line struct {
	epoch          uint16
	issued, served uint32 // in costUnit, modulo 1<<sumBits
}

const (
	sumBits = 24
	sumMask = 1<<sumBits - 1
)

func unpack(word uint64) line {
	return line{uint16(word >> (2 * sumBits)), uint32(word>>sumBits) & sumMask, uint32(word) & sumMask}
}

func (l line) pack() uint64 {
	return uint64(l.epoch)<<(2*sumBits) | uint64(l.issued&sumMask)<<sumBits | uint64(l.served&sumMask)
}

func (l line) empty() bool { return l.issued == l.served }

// cost returns the cost of the pieces that wait or are at the disk.
func (l line) cost() int64 { return int64((l.issued-l.served)&sumMask) * costUnit }

// ticket is a piece's place in the line. The zero ticket is for a piece that is not limited.
type ticket struct {
	epoch   uint16
	start   uint32 // line.issued before this ticket
	cost    uint32 // in costUnit
	served  uint32 // line.served when the holder last looked
	movedAt int64  // monotonic, when that changed
}

// take joins the line. The caller must pass the ticket to finish.
func (s *Scheduler) take(cost, now int64) ticket {
	for {
		word := s.line.Load()
		l := unpack(word)
		t := ticket{epoch: l.epoch, start: l.issued, cost: uint32(min(cost, windowMax)/costUnit + 1),
			served: l.served, movedAt: now}
		if l.issued += t.cost; s.line.CompareAndSwap(word, l.pack()) {
			return t
		}
	}
}

// wait returns 0 if a ticket's piece may start, or else the nanoseconds after which to ask again.
// A piece may start if it is first in line, or if it fits in the window with those ahead of it.
func (s *Scheduler) wait(t *ticket, window, now int64) int64 {
	word := s.line.Load()
	l := unpack(word)
	ahead := int64(int32((t.start-l.served)<<(32-sumBits))>>(32-sumBits)) * costUnit
	if t.cost == 0 || t.epoch != l.epoch || ahead <= 0 || ahead+int64(t.cost)*costUnit <= window {
		return 0
	}
	s.noteFull()
	if t.served != l.served {
		t.served, t.movedAt = l.served, now
	}
	waited := now - t.movedAt
	if waited >= waitNanosMax && s.line.CompareAndSwap(word, line{epoch: l.epoch + 1}.pack()) {
		return 0
	}
	return pollNanos*max(ahead/window/4, 1) + waited/64
}

// finish leaves the line.
func (s *Scheduler) finish(t ticket) {
	for t.cost > 0 {
		word := s.line.Load()
		l := unpack(word)
		if l.served += t.cost; l.epoch != t.epoch || s.line.CompareAndSwap(word, l.pack()) {
			return
		}
	}
}
