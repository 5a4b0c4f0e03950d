package window

import (
	"math/bits"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// hold is the reason why the gate keeps a record from being delivered. It is independent of the
// record's State and mark.
type hold uint8

const (
	unread     hold = iota // the record's key and priority level are not known yet
	open                   // not blocked
	keyBlocked             // it is in key.backlog
	throttled              // the key has reached its rate limit
	lockedOut              // records of other priority levels hold the key's lock
)

// gated is the gate's state for one record.
type gated struct {
	key    uint32 // its number in the keyTable; 0 if the record has no key or has ended
	hold   hold
	ready  bool // claimable according to its state and mark
	locked bool // holds its key's lock
	fresh  bool // counted in key.fresh
}

// KeyLimits are the limits that apply to each key in a window.
type KeyLimits struct {
	Active int       // maximum records that are admitted for delivery and have not ended
	Rate   core.Rate // maximum claim rate
}

// NoKeyLimits are the limits of a group that ignores keys.
var NoKeyLimits = KeyLimits{core.CountUnlimited, core.RateUnlimited}

// gate decides which of a window's records may be claimed for delivery. It blocks each record until
// the record has been read from the log and passed to Admit, in offset order. After that, it blocks
// the record for as long as the per-key limits require. The gate exists only in memory and can be
// rebuilt from the log.
//
// Invariant: a record below gate.admitted is unread only if it has ended or SeekUnread has passed it.
type gate struct {
	admitted    slot
	unadmitted  int      // unread records that are otherwise ready
	refunded    bool     // a throttled key has had a token returned since the last unthrottle
	settled     int      // records settled since the last compaction
	locks       KeyLocks // nil with a single level or without a limit
	waiting     int      // records blocked by their key
	due         int64    // earliest release time of a throttled record; monotonic
	frontier    int64    // offset after the highest claimed record
	gatherUntil int64    // see claimFrom
	keys
}

func (w *Window) gated(i slot) *gated { return &w.block(i).gated[uint(i)%blockSlots] }

// key returns a record's key, or nil.
func (w *Window) key(i slot) *key {
	if n := w.gated(i).key; n != 0 {
		return w.gate.get(n)
	}
	return nil
}

// Gate installs a new gate, replacing any existing one. No record can be claimed until it is
// admitted. Windows that share locks must be gated and ungated together. If the rate limit stays the
// same, the keys keep their waits.
func (w *Window) Gate(limits KeyLimits, locks KeyLocks, now int64) {
	ks := keys{freshMax: freshMin}
	if limits.Rate != core.RateUnlimited {
		ks.interval = limits.Rate.Interval()
		ks.firstDue = now + min(ks.interval, int64(time.Second))
		ks.freshMax += int16(min(int64(limit.Burst)/ks.interval, gatedGapMax))
		if w.gate != nil && w.gate.interval == ks.interval {
			ks = w.detachKeys()
		}
	}
	ks.activeMax = limits.Active
	w.Ungate()
	g := &gate{admitted: w.slotOf(w.Low()), unadmitted: w.readyCount, due: never,
		settled: w.byState[Settled], locks: locks, keys: ks}
	for i := w.low; i < w.high; i = w.blockEnd(i) {
		b := w.block(i)
		for b.gated = new([blockSlots]gated); b.bits[classReady] != 0; b.bits[classReady] &= b.bits[classReady] - 1 {
			b.gated[bits.TrailingZeros64(b.bits[classReady])].ready = true
		}
	}
	w.readyCount, w.readyAlone, w.gate = 0, 0, g
}

// detachKeys makes every key idle, and returns the keys for the next gate. It visits only the keys that have
// records, because the rate limit may keep far more idle ones.
func (w *Window) detachKeys() keys {
	for i := w.low; i < w.high; i++ {
		if k := w.key(i); k != nil {
			if k.active, k.fresh, k.throttled = 0, 0, false; k.backlog != 0 {
				w.gate.backlogs[k.backlog-1] = offsetQueue{}
			}
		}
	}
	return w.gate.keys
}

// Ungate removes the gate, if there is one.
func (w *Window) Ungate() {
	for i := w.low; i < w.high && w.gate != nil; i++ {
		w.setReady(i, w.gated(i).ready)
	}
	for i := range w.blocks {
		w.blocks[i].gated, w.blocks[i].bits[classThrottled] = nil, 0
	}
	w.gate = nil
}

// Unread returns the offset of the next record to pass to Admit or Exclude.
func (w *Window) Unread() int64 { return w.offsetOf(w.unread()) }

func (w *Window) unread() slot {
	i := max(w.gate.admitted, w.low)
	for i < w.high && w.gated(i).hold != unread {
		i++
	}
	w.gate.admitted = i
	return i
}

// SeekUnread moves Unread to the first unread record at or after an offset. The records that it passes stay
// blocked until it is moved back. They then lose their places among the records with the same key.
func (w *Window) SeekUnread(offset int64) { w.gate.admitted = w.slotOf(offset) }

// AdmitKnown admits the next records for as long as they need no reading, and reports whether there were
// any. A record that has ended never does. Unless keys matter, neither does one that has been delivered from
// this window, because that shows its priority level.
func (w *Window) AdmitKnown(keyed bool) (any bool) {
	for i := w.unread(); i < w.high; i, any = w.unread(), true {
		if r := w.peek(i); !r.state.ended() && (keyed || r.attempts == 0 && r.state != Delayed) {
			break
		}
		w.setHold(i, open)
	}
	return any
}

// Unadmitted returns the number of available records that are only waiting to be read.
func (w *Window) Unadmitted() int {
	if w.gate == nil {
		return 0
	}
	return w.gate.unadmitted
}

// KeyWaiting returns the number of records blocked by their key.
func (w *Window) KeyWaiting() int {
	if w.gate == nil {
		return 0
	}
	return w.gate.waiting
}

// Admit queues the next unread record after others with the same key hash. 0 means no key.
func (w *Window) Admit(hash uint64, now int64) {
	i, r := w.read()
	if hash == 0 || r.state.ended() {
		w.setHold(i, open)
		return
	}
	w.joinKey(i, w.gate.find(hash, now))
	if (r.attempts > 0 || r.state == Delayed || r.mark != free) && w.gated(i).hold == open {
		w.lock(i) // it held the lock before this gate was installed
	}
}

// Exclude keeps the next unread record from being delivered from this window. If it returns true,
// the record is now waiting for an op, and the caller must write one that settles it or marks it
// dead.
func (w *Window) Exclude() bool {
	i, r := w.read()
	marked := !r.state.ended() && r.state != Reserved && (r.mark == free || r.mark == backingOff)
	if marked {
		w.set(i, w.at(i), r.state, closing, false)
	}
	w.setHold(i, open)
	return marked
}

// Skip settles the unread offsets up to next at once, if they lie after the end of a sparse window. If it
// returns true, the caller must write the op. Until then, only this copy of the window is ahead.
func (w *Window) Skip(next int64) bool {
	if !w.Sparse || w.unread() < w.high {
		return false
	}
	w.noteChange()
	w.next = next
	return true
}

// read returns the next unread record, which is read-only.
func (w *Window) read() (slot, *record) {
	w.tidy()
	i := w.unread()
	w.gate.admitted = i + 1
	w.extendTo(w.offsetOf(i) + 1)
	return i, w.peek(i)
}

func (w *Window) setHold(i slot, h hold) {
	s := w.gated(i)
	if s.hold == unread && s.ready {
		w.gate.unadmitted--
	} else if s.hold > open {
		w.gate.waiting--
	}
	if s.hold = h; h > open {
		w.gate.waiting++
	}
	w.block(i).put(classThrottled, i, h == throttled)
	w.setReady(i, s.ready && h == open)
}

// setGated updates the gate when Window.set changes a record.
func (w *Window) setGated(i slot, state State, ready bool) {
	s := w.gated(i)
	wasReady := s.ready
	switch s.ready = ready; {
	case s.hold != unread || wasReady == ready:
	case ready:
		w.gate.unadmitted++
	default:
		w.gate.unadmitted--
	}
	w.setReady(i, ready && s.hold == open)
	if state == Settled {
		w.gate.settled++
	}
	if state.ended() && s.key != 0 {
		w.leaveKey(i)
	}
}

// gatherTime is how long newly unblocked records may wait to be batched into one delivery.
const gatherTime = int64(25 * time.Millisecond)

// claimFrom returns the slot where a claim starts.
//
// Records that had to wait for their key lie scattered far before the new records. If each were
// claimed as soon as it is unblocked, every delivery would read all of the log in between. So while
// there are enough new records, the older ones are briefly left to accumulate.
func (w *Window) claimFrom(limits *ClaimLimits) slot {
	if g := w.gate; g != nil && g.waiting > 0 && g.interval == 0 && limits.Now < g.gatherUntil &&
		w.readyCount > gatedGapMax/2 {
		// Skipping ahead to a record that was never delivered is safe: if the claim's limits allow
		// an earlier record, they allow that one too.
		from, to := w.slots(g.frontier, limits.End)
		if i := w.nextReady(max(from, w.first)); i < to && w.at(i).attempts == 0 {
			return i
		}
	}
	return w.first
}

// claimed notes how far a claim reached. The lowest argument is true if the claim skipped no
// earlier records.
func (g *gate) claimed(s Span, lowest bool, now int64) {
	if lowest && s.Next >= g.frontier {
		g.gatherUntil = now + gatherTime
	}
	g.frontier = max(g.frontier, s.Next)
}
