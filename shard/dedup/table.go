// Package dedup remembers the IDs of the messages that a partition has stored, and removes messages
// with a known ID from new batches (docs/adr/0050-message-attributes.md). A table is derived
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
// maps a key to the offset of its newest entry, unless that entry was truncated.
type Table struct {
	entries core.Queue[entry]
	offsets map[key]int64
	peak    int // most entries since the queue and map were allocated
}

// Len is the number of IDs.
func (t *Table) Len() int { return t.entries.Len() }

// Find returns the offset of the message with an ID.
func (t *Table) Find(id []byte) (offset int64, known bool) {
	offset, known = t.offsets[keyOf(id)]
	return offset, known
}

// add adds an entry, and evicts the oldest if the table is full. That can happen only while the log
// is being replayed. It is safe, because the broker that wrote the log had already forgotten the
// evicted ID.
func (t *Table) add(e entry) {
	if t.Len() == core.IDsPerPartitionMax {
		t.remove(t.entries.Pop())
	}
	if t.offsets == nil {
		t.offsets = make(map[key]int64)
	}
	t.entries.Push(e)
	t.offsets[e.key] = e.offset
	t.peak = max(t.peak, t.Len())
}

func (t *Table) remove(e entry) {
	if t.offsets[e.key] == e.offset {
		delete(t.offsets, e.key)
	}
}

// shrinkMin is the smallest peak size at which a mostly empty table releases memory.
const shrinkMin = 256

// Evict drops the oldest IDs for as long as old returns true for their append times.
func (t *Table) Evict(old func(time int64) bool) {
	for t.Len() > 0 && old(t.entries.Front().time) {
		t.remove(t.entries.Pop())
	}
	if t.peak >= shrinkMin && t.Len() < t.peak/4 {
		left := t.entries
		for *t = (Table{}); left.Len() > 0; {
			t.add(left.Pop())
		}
	}
}

// Truncate drops the IDs at or after an offset.
func (t *Table) Truncate(next core.Offset) {
	for t.Len() > 0 && t.entries.At(t.Len()-1).offset >= int64(next) {
		t.remove(t.entries.PopBack())
	}
}
