// Package dedup remembers the ids of the messages that a partition has stored, and cuts messages
// with such an id out of new batches (docs/adr/0050-message-attributes.md). All of a table follows
// from the log, so a restart and every replica come to the same.
//
//	snapshot  from the newest on: key 16 bytes | offset | append time, varints from the one before
//	excerpt   ids u32 | for each: key 16 bytes | offset i64
package dedup

import (
	"crypto/sha256"

	"github.com/pulsemq/pulsemq/core"
)

// key stands for an id of any length. The hash is cryptographic since ids often come from outside,
// and who could make two collide could have another's message dropped.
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

// Table is the ids of one partition. The zero value is empty.
//
// Invariants: entries are in the order of their offsets, at most core.IDsPerPartitionMax; offsets
// has that of the newest entry of a key, unless that was rolled back.
type Table struct {
	entries core.Queue[entry]
	offsets map[key]int64
	peak    int // of entries, since the two were made
}

// Len is the number of ids.
func (t *Table) Len() int { return t.entries.Len() }

// add drops the oldest id of a full table. Only a replay meets one, and whoever appended had
// forgotten that id by then.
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

// shrinkMin is from how many ids on a table gives memory back when most have gone.
const shrinkMin = 256

// Forget drops the oldest ids while their append times are old.
func (t *Table) Forget(old func(time int64) bool) {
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

// RollBack drops the ids at and behind an offset.
func (t *Table) RollBack(next core.Offset) {
	for t.Len() > 0 && t.entries.At(t.Len()-1).offset >= int64(next) {
		t.remove(t.entries.PopBack())
	}
}
