package native

import (
	"math/bits"

	"github.com/pulsemq/pulsemq/proto"
)

// pending is a request that has not been answered.
type pending struct {
	id       uint64
	bytes    uint32 // payload size, counted against the window
	items    uint16 // of a small request, reserved in session.small
	command  proto.Command
	used     bool
	received int64 // monotonic time when the header arrived
}

// pendingTable is a hash table with linear probing that holds a connection's requests in flight, by
// ID. A Go map would occasionally allocate under steady insertion and removal, and would use more
// memory for an idle connection.
//
// Invariant: count <= len(slots)/2; len(slots) is 0 or a power of two.
type pendingTable struct {
	slots   []pending
	count   int
	peak    int    // the greatest count since the last trim
	highest uint64 // the highest ID ever added; a higher ID needs no search
}

// pendingSlotsMin is the size of the first table.
const pendingSlotsMin = 8

// home is the hash function: it returns an ID's preferred slot. IDs are usually consecutive, so one
// multiplication is enough. It keeps IDs that increase by a fixed step from colliding.
func (p *pendingTable) home(id uint64) int {
	return int(id * 0x9e3779b97f4a7c15 >> (64 - bits.TrailingZeros(uint(len(p.slots)))))
}

// find returns the entry of id, or nil.
func (p *pendingTable) find(id uint64) *pending {
	if i := p.index(id); i >= 0 {
		return &p.slots[i]
	}
	return nil
}

// index returns the slot of id, or -1.
func (p *pendingTable) index(id uint64) int {
	if p.count == 0 || id > p.highest {
		return -1
	}
	mask := len(p.slots) - 1
	for i := p.home(id); p.slots[i].used; i = (i + 1) & mask {
		if p.slots[i].id == id {
			return i
		}
	}
	return -1
}

// add stores a request. Its ID must not be in the table. The caller fills in the rest of the entry.
func (p *pendingTable) add(id uint64) *pending {
	if 2*(p.count+1) > len(p.slots) {
		p.resize(max(pendingSlotsMin, 2*len(p.slots)))
	}
	p.count++
	p.peak = max(p.peak, p.count)
	p.highest = max(p.highest, id)
	entry := p.freeSlot(id)
	entry.id, entry.used = id, true
	return entry
}

func (p *pendingTable) freeSlot(id uint64) *pending {
	mask := len(p.slots) - 1
	i := p.home(id)
	for p.slots[i].used {
		i = (i + 1) & mask
	}
	return &p.slots[i]
}

func (p *pendingTable) resize(slots int) {
	old := p.slots
	p.slots = make([]pending, slots)
	for _, entry := range old {
		if entry.used {
			*p.freeSlot(entry.id) = entry
		}
	}
}

// trim shrinks the table if it has been mostly empty since the previous call, and reports whether it did.
func (p *pendingTable) trim() bool {
	needed := max(2*p.peak, pendingSlotsMin/2)
	p.peak = p.count
	if len(p.slots) < 4*needed {
		return false
	}
	p.resize(1 << bits.Len(uint(needed)))
	return true
}

// remove moves an entry to *removed, if it exists. It closes the gap, so no tombstones are needed.
func (p *pendingTable) remove(id uint64, removed *pending) bool {
	gap := p.index(id)
	if gap < 0 {
		return false
	}
	*removed = p.slots[gap]
	mask := len(p.slots) - 1
	for i := (gap + 1) & mask; p.slots[i].used; i = (i + 1) & mask {
		// The entry at i may move into the gap unless its preferred slot is after the gap.
		if (i-p.home(p.slots[i].id))&mask >= (i-gap)&mask {
			p.slots[gap] = p.slots[i]
			gap = i
		}
	}
	p.slots[gap] = pending{}
	p.count--
	return true
}
