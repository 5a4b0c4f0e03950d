package ledger

import "sync"

// Deliveries tracks offsets that arrive in any order, as they do in a queue group. It is safe for
// concurrent use.
type Deliveries struct {
	from  []int64 // by partition
	parts []deliveredPart
}

type deliveredPart struct {
	mu   sync.Mutex
	seen bits // relative to from
}

// NewDeliveries tracks each partition from the given offset.
func NewDeliveries(from []int64) *Deliveries {
	return &Deliveries{from: from, parts: make([]deliveredPart, len(from))}
}

// Knows reports whether a position is in the tracked range.
func (d *Deliveries) Knows(at Position) bool {
	return int(at.Partition) < len(d.parts) && at.BaseOffset >= d.from[at.Partition]
}

// Deliver records an offset, and returns false for a duplicate. The position must be in the tracked
// range.
func (d *Deliveries) Deliver(at Position) bool {
	p := &d.parts[at.Partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen.add(uint64(at.BaseOffset - d.from[at.Partition]))
}

// Holes calls hole for every undelivered range below each partition's given end, with the position
// that follows the range.
func (d *Deliveries) Holes(to []int64, hole func(behind Position, offsets int64)) {
	for i := range d.parts {
		p := &d.parts[i]
		p.mu.Lock()
		missing := int64(0)
		for offset := d.from[i]; offset <= to[i]; offset++ {
			if offset < to[i] && !p.seen.has(uint64(offset-d.from[i])) {
				missing++
			} else if missing > 0 {
				hole(Position{Partition: uint32(i), BaseOffset: offset}, missing)
				missing = 0
			}
		}
		p.mu.Unlock()
	}
}
