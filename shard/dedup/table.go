// Package dedup remembers the IDs of the messages that a partition has stored, and removes messages
// with a known ID from new batches (docs/adr/0022-scheduled-messages.md). A table is derived
// entirely from the log, so every restart and replica builds the same one.
//
//	snapshot  from the newest on: key 16 bytes | offset | append time, varints from the one before
//	excerpt   for each ID: key 16 bytes | offset i64
package dedup

import (
	"crypto/sha256"

	"github.com/pulsemq/pulsemq/core"
)

// key is the hash of an ID of any length. The hash is cryptographic because IDs often come from
// untrusted sources, and a forced collision would drop someone else's message.
type key [keyBytes]byte

const keyBytes = 16

func keyOf(id []byte) key {
	sum := sha256.Sum256(id)
	return key(sum[:])
}

type entry struct {
	key    key
	offset int64
	time   int64 // of its append, nanoseconds since the Unix epoch
}

// Table holds one partition's IDs. The zero value is empty.
//
// Invariants: entries is in offset order and has at most core.IDsPerPartitionMax items. offsets
// maps a key to the offset of its newest entry, unless that entry was truncated or inherited.
type Table struct {
	entries entries
	offsets map[key]int64
	peak    int // most entries since the map was allocated

	// A map never shrinks, so Evict gradually replaces one that is mostly empty. Until it has
	// finished, the keys of the first unmoved entries may be in oldOffsets instead of offsets.
	oldOffsets map[key]int64
	unmoved    int

	// The first inherited entries of a fork are only in the maps of its parent.
	parent    *Table
	inherited int

	// expired is the argument of the last Evict. Lookups ignore the expired entries that it has not reached,
	// because of its limit or because an earlier entry came from a leader whose clock was ahead.
	expired func(time int64) bool
}

// Len is the number of IDs.
func (t *Table) Len() int { return t.entries.count }

// Find returns the offset of the message with an ID.
func (t *Table) Find(id []byte) (offset int64, known bool) { return t.find(keyOf(id)) }

func (t *Table) find(k key) (offset int64, known bool) {
	if offset, known = t.lookUp(k); !known && t.inherited > 0 {
		offset, known = t.parent.lookUp(k)
		if !known || offset < t.entries.at(0).offset || offset > t.entries.at(t.inherited-1).offset {
			return 0, false
		}
	}
	if known && t.expired != nil && t.expired(t.entries.at(t.entries.below(offset)).time) {
		return 0, false
	}
	return offset, known
}

func (t *Table) lookUp(k key) (offset int64, known bool) {
	if offset, known = t.offsets[k]; !known {
		offset, known = t.oldOffsets[k]
	}
	return offset, known
}

// Fork returns a table that starts with the same IDs, without copying them. The fork looks them up in t,
// which must therefore keep them until they expire. Neither table may truncate them, and t must not be a fork.
func (t *Table) Fork() *Table {
	return &Table{entries: t.entries.fork(), parent: t, inherited: t.Len(), peak: t.Len()}
}

// add adds an entry, and evicts the oldest if the table is full. That can happen only while the log
// is being replayed. It is safe, because the broker that wrote the log had already forgotten the
// evicted ID.
func (t *Table) add(e entry) {
	if t.Len() == core.IDsPerPartitionMax {
		t.removeOldest()
	}
	if t.offsets == nil {
		t.offsets = make(map[key]int64)
	}
	t.entries.push(e)
	delete(t.oldOffsets, e.key)
	t.offsets[e.key] = e.offset
	t.peak = max(t.peak, t.Len())
}

func (t *Table) remove(e entry) {
	if t.offsets[e.key] == e.offset {
		delete(t.offsets, e.key)
	}
	if t.oldOffsets[e.key] == e.offset {
		delete(t.oldOffsets, e.key)
	}
}

func (t *Table) removeOldest() {
	t.remove(t.entries.pop())
	t.unmoved, t.inherited = max(0, t.unmoved-1), max(0, t.inherited-1)
}

// shrinkMin is the smallest peak size at which a mostly empty table releases memory.
const shrinkMin = 256

// Evict forgets the oldest IDs for as long as expired returns true for their append times. It frees
// the memory of at most limit IDs, and reports whether another call would free more.
func (t *Table) Evict(expired func(time int64) bool, limit int) (more bool) {
	for t.expired = expired; t.Len() > 0 && expired(t.entries.at(0).time); limit-- {
		if limit == 0 {
			return true
		}
		t.removeOldest()
	}
	return t.shrink(limit)
}

// shrink moves up to limit keys of a mostly empty table to a new map, and reports whether any are left.
func (t *Table) shrink(limit int) (more bool) {
	if t.unmoved == 0 && t.peak >= shrinkMin && t.Len() < t.peak/4 {
		t.oldOffsets, t.offsets = t.offsets, make(map[key]int64)
		t.entries, t.unmoved, t.peak = t.entries.prefix(t.Len()), t.Len(), t.Len()
	}
	for range min(limit, t.unmoved) {
		t.unmoved--
		k := t.entries.at(t.unmoved).key
		if offset, known := t.oldOffsets[k]; known {
			t.offsets[k] = offset
			delete(t.oldOffsets, k)
		}
	}
	if t.unmoved == 0 {
		t.oldOffsets = nil
	}
	return t.unmoved > 0
}

// Truncate drops the IDs at or after an offset.
func (t *Table) Truncate(next core.Offset) {
	for t.Len() > 0 && t.entries.at(t.Len()-1).offset >= int64(next) {
		t.remove(t.entries.popBack())
	}
	t.unmoved = min(t.unmoved, t.Len())
}

// Detach drops the IDs at or after an offset, and the function of the last Evict. Another thread may then take the
// table over.
func (t *Table) Detach(next core.Offset) {
	t.Truncate(next)
	t.expired = nil
}
