package window

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// noRecord ends a list of records.
const noRecord = -1

// sweepFactor is how much the key map may grow before idle keys are evicted. Deleting each key with
// its last record would cost an extra CPU cache miss, and most keys recur.
const sweepFactor = 4

// idleKeysMax bounds the idle keys that are remembered only to enforce the per-key rate limit. With
// a rate such as one per day, there could otherwise be any number of them.
const idleKeysMax = 100_000

// key tracks the records in a window that share a key hash and have not ended. The earliest are
// active. The rest wait in a list linked through the gate's ring.
//
// Invariant: no record waits while fewer than activeMax are active.
type key struct {
	hash        uint64
	active      int
	first, last slot // ends of the waiting list
	bucket      limit.Bucket
	throttled   bool // records are waiting for a token, which later records must not take
}

// keys holds the state of three kinds of keys: those with records in the window, those still needed
// to enforce the per-key rate limit, and idle ones that have not been evicted yet.
type keys struct {
	byHash    map[uint64]*key
	spare     []*key
	sweepAt   int // key count at which find evicts idle keys
	activeMax int
	interval  int64 // time between claims of a key; 0 without a rate limit
	// firstDue is when a new key gets its first rate limit token. It has to wait because it may
	// have used a token just before the gate was installed. The wait is capped at a second, so that
	// a slow rate does not delay every key after a restart.
	firstDue int64
}

func (ks *keys) find(hash uint64, now int64) *key {
	k := ks.byHash[hash]
	if k != nil {
		return k
	}
	if len(ks.byHash) >= ks.sweepAt {
		ks.sweep(now)
	}
	if n := len(ks.spare); n > 0 {
		k, ks.spare = ks.spare[n-1], ks.spare[:n-1]
	} else {
		k = new(key)
	}
	*k = key{hash: hash, first: noRecord, last: noRecord, bucket: limit.Bucket{Due: ks.firstDue}}
	ks.byHash[hash] = k
	return k
}

// sweep forgets the idle keys that the rate limit no longer restricts. If too many idle keys
// remain, it also forgets those whose restriction ends soonest.
func (ks *keys) sweep(now int64) {
	idle := ks.forgetIdle(now)
	for kept := ks.interval / 2; idle > idleKeysMax && ks.interval > int64(time.Second); kept /= 2 {
		idle = ks.forgetIdle(now + int64(limit.Burst) + ks.interval - kept)
	}
	ks.sweepAt = min(sweepFactor*len(ks.byHash), len(ks.byHash)+3*idleKeysMax) + ringMin
}

// forgetIdle evicts the idle keys whose buckets are full at the given time, and returns the number
// of idle keys left.
func (ks *keys) forgetIdle(at int64) (left int) {
	for hash, k := range ks.byHash {
		switch {
		case k.active > 0:
		case ks.interval == 0 || k.bucket.Full(at):
			delete(ks.byHash, hash)
			ks.spare = append(ks.spare, k)
		default:
			left++
		}
	}
	return left
}

// joinKey adds a record as the newest of its key.
func (w *Window) joinKey(i slot, k *key) {
	g, s := w.gate, w.gate.at(i)
	if s.key = k; k.active < g.activeMax {
		k.active++
		w.setHold(i, open)
		return
	}
	w.link(i)
}

// link appends a record to its key's waiting list.
func (w *Window) link(i slot) {
	g, s := w.gate, w.gate.at(i)
	k := s.key
	if s.previous, s.next = k.last, noRecord; k.last == noRecord {
		k.first = i
	} else {
		g.at(k.last).next = i
	}
	k.last = i
	w.setHold(i, keyBlocked)
}

// relink rebuilds the waiting lists after records have moved to different slots.
func (w *Window) relink() {
	for i := w.low; i < w.high; i++ {
		if s := w.gate.at(i); s.hold == keyBlocked {
			s.key.last = noRecord
		}
	}
	for i := w.low; i < w.high; i++ {
		if w.gate.at(i).hold == keyBlocked {
			w.link(i)
		}
	}
}

// leaveKey removes an ended record from its key and activates the next waiting record.
func (w *Window) leaveKey(i slot) {
	s := w.gate.at(i)
	if s.locked || s.hold == lockedOut {
		w.unlock(i)
	}
	switch k := s.key; {
	case s.hold == keyBlocked: // it was trimmed, or leased before the gate was installed
		w.unlink(i)
	case k.first != noRecord:
		w.unlink(k.first)
	default:
		k.active--
	}
	s.key = nil
	w.setHold(i, open)
}

// unlink removes a record from its key's waiting list.
func (w *Window) unlink(i slot) {
	g, s := w.gate, w.gate.at(i)
	if s.previous == noRecord {
		s.key.first = s.next
	} else {
		g.at(s.previous).next = s.next
	}
	if s.next == noRecord {
		s.key.last = s.previous
	} else {
		g.at(s.next).previous = s.previous
	}
	w.setHold(i, open)
}

// ratedKey returns a record's key, or nil if there is no per-key rate limit.
func (w *Window) ratedKey(i slot) *key {
	if w.gate == nil || w.gate.interval == 0 {
		return nil
	}
	return w.gate.at(i).key
}

// keyAllows reports whether the per-key limits let a record be delivered now. If not, it blocks the
// record. The gate must not already be blocking the record.
func (w *Window) keyAllows(i slot, now int64) bool {
	k := w.ratedKey(i)
	return w.lock(i) && (k == nil || w.takeToken(i, k, now))
}

// takeToken takes a token from the key's bucket. If there is none, it throttles the record and
// returns false.
func (w *Window) takeToken(i slot, k *key, now int64) bool {
	if k.throttled = k.throttled || k.bucket.Due > now; k.throttled {
		w.gate.due = min(w.gate.due, k.bucket.Due)
		w.setHold(i, throttled)
		return false
	}
	k.bucket.Take(now, w.gate.interval, 1)
	return true
}

// refundToken returns the token of a claim that did not become a delivery.
func (w *Window) refundToken(i slot) {
	if k := w.ratedKey(i); k != nil {
		k.bucket.Refund(w.gate.interval, 1)
		w.gate.due = min(w.gate.due, k.bucket.Due)
	}
}

// unthrottle unblocks the throttled records whose keys have a token again.
func (w *Window) unthrottle(now int64) {
	g := w.gate
	g.due = never
	for i := w.low; i < w.high; i++ {
		switch s := g.at(i); {
		case s.hold != throttled:
		case s.key.bucket.Due > now:
			g.due = min(g.due, s.key.bucket.Due)
		default:
			s.key.throttled = false
			w.setHold(i, open)
		}
	}
}
