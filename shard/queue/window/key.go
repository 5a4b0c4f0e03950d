package window

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// noRecord ends a list of records.
const noRecord = -1

// sweepFactor is by how much the keys grow before idle ones are forgotten. To delete each with its
// last record misses the processor's cache once more, and most keys come again.
const sweepFactor = 4

// idleKeysMax bounds the keys that are remembered only because their next token is not due yet.
// With a rate such as one per day, there could otherwise be any number of them.
const idleKeysMax = 100_000

// key is the records of a window with one hash that have not ended. The earliest are active; the
// others are behind them, in a list through the gate's ring.
//
// Invariant: none is behind while fewer than activeMax are active.
type key struct {
	hash        uint64
	active      int
	first, last slot // of those behind
	bucket      limit.Bucket
	throttled   bool // some wait for the bucket, and no later record may take their token
}

// keys are those with records in the window, those whose rate has to be remembered, and idle ones
// until the next sweep.
type keys struct {
	byHash    map[uint64]*key
	spare     []*key
	sweepAt   int // as many keys make find look for idle ones
	activeMax int
	interval  int64 // between two claims of a key; 0 without a rate
	// firstDue is when a key has its first token: it may have had one just before the gate began.
	// It waits a second at most, so that a slow rate does not delay every key after a restart.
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

// sweep forgets the idle keys that have a token. If too many remain, it also forgets those whose
// tokens are due soonest.
func (ks *keys) sweep(now int64) {
	idle := ks.forgetIdle(now)
	for kept := ks.interval / 2; idle > idleKeysMax && ks.interval > int64(time.Second); kept /= 2 {
		idle = ks.forgetIdle(now + int64(limit.Burst) + ks.interval - kept)
	}
	ks.sweepAt = min(sweepFactor*len(ks.byHash), len(ks.byHash)+3*idleKeysMax) + ringMin
}

// forgetIdle forgets the idle keys whose buckets are full at a time, and counts the other idle ones.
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

// joinKey makes a record the latest of its key.
func (w *Window) joinKey(i slot, k *key) {
	g, s := w.gate, w.gate.at(i)
	if s.key = k; k.active < g.activeMax {
		k.active++
		w.setHold(i, open)
		return
	}
	w.link(i)
}

// link makes a record the last of those that are behind.
func (w *Window) link(i slot) {
	g, s := w.gate, w.gate.at(i)
	k := s.key
	if s.previous, s.next = k.last, noRecord; k.last == noRecord {
		k.first = i
	} else {
		g.at(k.last).next = i
	}
	k.last = i
	w.setHold(i, behind)
}

// relink makes the lists of those that are behind anew: they have other slots.
func (w *Window) relink() {
	for i := w.low; i < w.high; i++ {
		if s := w.gate.at(i); s.hold == behind {
			s.key.last = noRecord
		}
	}
	for i := w.low; i < w.high; i++ {
		if w.gate.at(i).hold == behind {
			w.link(i)
		}
	}
}

// leaveKey says that a record has ended: the next of its key has its turn.
func (w *Window) leaveKey(i slot) {
	s := w.gate.at(i)
	if s.locked || s.hold == lockedOut {
		w.unlock(i)
	}
	switch k := s.key; {
	case s.hold == behind: // it was trimmed, or leased before the gate began
		w.unlink(i)
	case k.first != noRecord:
		w.unlink(k.first)
	default:
		k.active--
	}
	s.key = nil
	w.setHold(i, open)
}

// unlink takes a record from those that are behind.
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

// ratedKey is the key of a record, when keys have a rate.
func (w *Window) ratedKey(i slot) *key {
	if w.gate == nil || w.gate.interval == 0 {
		return nil
	}
	return w.gate.at(i).key
}

// keyAllows says whether the key of an open record allows a claim now; if not, it holds the record.
func (w *Window) keyAllows(i slot, now int64) bool {
	k := w.ratedKey(i)
	return w.lock(i) && (k == nil || w.takeToken(i, k, now))
}

// takeToken says whether the rate of a key allows a claim; if not, the record is throttled.
func (w *Window) takeToken(i slot, k *key, now int64) bool {
	if k.throttled = k.throttled || k.bucket.Due > now; k.throttled {
		w.gate.due = min(w.gate.due, k.bucket.Due)
		w.setHold(i, throttled)
		return false
	}
	k.bucket.Take(now, w.gate.interval, 1)
	return true
}

// refundToken says that a claim has not become a delivery.
func (w *Window) refundToken(i slot) {
	if k := w.ratedKey(i); k != nil {
		k.bucket.Refund(w.gate.interval, 1)
		w.gate.due = min(w.gate.due, k.bucket.Due)
	}
}

// unthrottle lets the records compete again whose keys have a token.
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
