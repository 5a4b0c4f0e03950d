package window

import (
	"hash/fnv"
	"math/bits"
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// freshMin is how many of a key's records wait for its first tokens, in addition to those that a burst
// may take. The rest of a backlog stays in key.backlog, where it costs no time.
const freshMin = 16

// sweepFactor is how much the key map may grow before idle keys are evicted. Deleting each key with
// its last record would cost an extra CPU cache miss, and most keys recur.
const sweepFactor = 4

// idleKeysMax bounds the idle keys that are remembered only to enforce the per-key rate limit. With
// a rate such as one per day, there could otherwise be any number of them.
const idleKeysMax = 100_000

// key tracks the records in a window that share a key hash and have not ended. The earliest are
// active, and the rest wait.
//
// Invariant: no record waits while another may become active.
type key struct {
	hash      uint64
	bucket    limit.Bucket
	backlog   uint32 // its index in keys.backlogs plus 1, or 0 until it is needed
	next      uint32 // in its chain of the keyTable
	active    int32
	fresh     int16 // active records that have yet to get their first token
	throttled bool  // records are waiting for a token, which later records must not take
}

// keys holds the state of three kinds of keys: those with records in the window, those still needed
// to enforce the per-key rate limit, and idle ones that have not been evicted yet.
type keys struct {
	keyTable
	backlogs  []offsetQueue // of waiting records; may have records that have ended since
	sweepAt   int           // key count at which find evicts idle keys
	activeMax int
	freshMax  int16
	interval  int64 // time between claims of a key; 0 without a rate limit
	// firstDue is when a new key gets its first rate limit token. It has to wait because it may
	// have used a token just before the gate was installed. The wait is capped at a second, so that
	// a slow rate does not delay every key after a restart.
	firstDue int64
}

// find returns the number of the key with a hash, and adds the key if it is new.
func (ks *keys) find(hash uint64, now int64) uint32 {
	if n := ks.numberOf(hash); n != 0 {
		return n
	}
	if ks.count >= ks.sweepAt {
		ks.sweep(now)
	}
	return ks.add(key{hash: hash, bucket: limit.Bucket{Due: ks.firstDue}})
}

// dropSpare frees the spare keys. It renumbers the others, so the window must be empty.
func (ks *keys) dropSpare() {
	if old := ks.keyTable; old.spare != 0 {
		ks.keyTable, ks.backlogs = keyTable{}, nil
		for n := old.last; n > 0; n-- {
			if k := old.get(n); k.hash != 0 {
				ks.add(*k)
			}
		}
	}
}

// sweep forgets the idle keys that the rate limit no longer restricts. If too many idle keys
// remain, it also forgets those whose restriction ends soonest.
func (ks *keys) sweep(now int64) {
	idle := ks.forgetIdle(now)
	for kept := ks.interval / 2; idle > idleKeysMax && ks.interval > int64(time.Second); kept /= 2 {
		idle = ks.forgetIdle(now + int64(limit.Burst) + ks.interval - kept)
	}
	ks.sweepAt = min(sweepFactor*ks.count, ks.count+3*idleKeysMax) + blockSlots
	ks.sweepAt = max(ks.sweepAt, int(ks.last)/sweepFactor) // a sweep also visits the spare keys
}

// forgetIdle evicts the idle keys whose buckets are full at the given time, and returns the number
// of idle keys left.
func (ks *keys) forgetIdle(at int64) (left int) {
	ks.removeIf(func(k *key) bool {
		restricted := ks.interval != 0 && !k.bucket.Full(at)
		if k.active == 0 && restricted {
			left++
		}
		return k.active == 0 && !restricted
	})
	return left
}

// joinKey adds a record as the newest of its key.
func (w *Window) joinKey(i slot, number uint32) {
	g, k := w.gate, w.gate.get(number)
	if w.gated(i).key = number; g.mayActivate(k) {
		w.activate(i, k)
		return
	}
	if k.backlog == 0 {
		g.backlogs = append(g.backlogs, offsetQueue{})
		k.backlog = uint32(len(g.backlogs))
	}
	g.backlogs[k.backlog-1].push(w.offsetOf(i))
	w.setHold(i, keyBlocked)
}

func (g *gate) mayActivate(k *key) bool { return int(k.active) < g.activeMax && k.fresh < g.freshMax }

func (w *Window) activate(i slot, k *key) {
	k.active++
	if s := w.gated(i); w.gate.interval > 0 && s.ready && w.peek(i).attempts == 0 {
		s.fresh = true
		k.fresh++
	}
	w.setHold(i, open)
}

// activateWaiting activates as many of a key's waiting records as its limits allow. The record at i
// has just ended or taken a token.
func (w *Window) activateWaiting(i slot, k *key) {
	if s := w.gated(i); s.fresh {
		s.fresh = false
		k.fresh--
	}
	if k.backlog == 0 {
		return
	}
	for backlog := &w.gate.backlogs[k.backlog-1]; !backlog.empty() && w.gate.mayActivate(k); {
		if next, ok := w.lookup(backlog.pop()); ok && w.gated(next).hold == keyBlocked {
			w.activate(next, k)
		}
	}
}

// leaveKey removes an ended record from its key.
func (w *Window) leaveKey(i slot) {
	g, s, k, number := w.gate, w.gated(i), w.key(i), w.gated(i).key
	if s.locked || s.hold == lockedOut {
		w.unlock(i)
	}
	if s.hold != keyBlocked { // otherwise it was trimmed, or leased before the gate was installed
		k.active--
	}
	s.key = 0
	w.setHold(i, open)
	if w.activateWaiting(i, k); k.active == 0 && g.interval == 0 && g.count > idleKeysMax {
		g.remove(number) // a sweep of so many keys would hold up the shard
	}
}

// ratedKey returns a record's key, or nil if there is no per-key rate limit.
func (w *Window) ratedKey(i slot) *key {
	if w.gate == nil || w.gate.interval == 0 {
		return nil
	}
	return w.key(i)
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
		b := w.block(i)
		w.gate.due, b.throttleDue = min(w.gate.due, k.bucket.Due), min(b.throttleDue, k.bucket.Due)
		w.setHold(i, throttled)
		return false
	}
	k.bucket.Take(now, w.gate.interval, 1)
	w.activateWaiting(i, k)
	return true
}

// refundToken returns the token of a claim that did not become a delivery.
func (w *Window) refundToken(i slot) {
	if k := w.ratedKey(i); k != nil {
		k.bucket.Refund(w.gate.interval, 1)
		w.gate.due, w.gate.refunded = min(w.gate.due, k.bucket.Due), w.gate.refunded || k.throttled
	}
}

// RefundTokens gives the keys of the records in [base, next) their rate limit tokens back, because a worker
// has declined those records.
func (w *Window) RefundTokens(base, next int64) {
	for i, to := w.slots(base, next); i < to; i++ {
		w.refundToken(i)
	}
}

// unthrottle unblocks the throttled records whose keys have a token again.
func (w *Window) unthrottle(now int64) {
	g := w.gate
	g.due = never
	for i := w.low; i < w.high; i = w.blockEnd(i) {
		b := w.block(i)
		if g.refunded || b.throttleDue <= now {
			b.throttleDue = never
			for word := b.bits[classThrottled]; word != 0; word &= word - 1 {
				j := i - i%blockSlots + slot(bits.TrailingZeros64(word))
				if k := w.key(j); k.bucket.Due > now {
					b.throttleDue = min(b.throttleDue, k.bucket.Due)
				} else {
					k.throttled = false
					w.setHold(j, open)
				}
			}
		}
		g.due = min(g.due, b.throttleDue)
	}
	g.refunded = false
}

// KeyHash returns a key's nonzero hash. Colliding keys wait for each other but keep their order.
func KeyHash(key []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(key)
	return max(h.Sum64(), 1)
}
