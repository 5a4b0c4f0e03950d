package window

import (
	"cmp"
	"math"
	"math/bits"

	"github.com/pulsemq/pulsemq/core"
)

// State is a record's durable state.
type State uint8

const (
	// Available records can be leased unless they are marked.
	Available State = iota
	// Delayed records become available at a set time.
	Delayed
	// Settled records are finished.
	Settled
	// DeadLettering records are being dead-lettered.
	DeadLettering
	// Dead records are never delivered again.
	Dead
	// Reserved records were acknowledged in a transaction that has not ended (reserved.go).
	Reserved

	states
)

// ended reports whether the record will never be delivered to a worker again.
func (s State) ended() bool { return s >= Settled && s != Reserved }

// mark is a record's transient state. It exists only in memory.
type mark uint8

const (
	free       mark = iota
	claimed         // reserved for the delivery in tag, whose attempt count is not durable yet
	leased          // leased to the holder in tag until at
	settling        // leased, with an outcome being written to disk
	closing         // not leased, with an outcome being written to disk
	backingOff      // lost its lease, and is backing off until at

	marks
)

func (m mark) hasHolder() bool { return m == leased || m == settling }

// record is a window's state for one record. It is kept to 24 bytes because there are many.
type record struct {
	offset int64
	// at is the deadline of a leased, settling or backingOff record, in monotonic nanoseconds.
	// Otherwise it is the end of a Delayed record's delay in milliseconds, or a DeadLettering
	// record's sequence number.
	at       int64
	tag      uint32 // a claim, a holder, or an index in causes
	attempts uint16
	state    State
	mark     mark
}

// Window tracks a group's progress in a partition.
//
// Invariants:
//   - low <= high, and the record at low is not settled. Only in a sparse window may it be dead.
//   - The class classReady has exactly the records that can be leased now.
//   - The first field is at or below the lowest of those records.
//   - The counters cover the records in [low, high).
type Window struct {
	// Since is the first offset of the window's priority level. Earlier records belong to a lower
	// level.
	Since int64

	// BreakerOpen is the last state of the group's circuit breaker that the partition learned.
	BreakerOpen bool

	// NoExtraAttempts is the leader's setting, and is not stored.
	NoExtraAttempts bool

	// Sparse is set once the window has applied MakeSparse. Only records that are in flight or ready
	// then count toward ClaimLimits.WindowMax.
	Sparse bool

	// Partitions is the topic's partition count when the window became sparse, or 0 if it is unknown.
	Partitions uint32

	// Failures covers all of the group's priority levels. Only the lowest level's sparse window has it.
	Failures Failures

	// Spans locates the archived jobs of all priority levels. Only the lowest level's window has them.
	Spans ArchiveSpans

	// Filters is empty unless this is the lowest level's window, and the group has had a filter.
	Filters Filters

	// KeyFilter is empty unless the window is sparse, and many records wait while keys matter.
	KeyFilter KeyFilter

	blocks    []block
	low, high slot
	next      int64 // see High
	live      int64 // Low while the record at low is dead, and otherwise 0
	first     slot
	gate      *gate // nil while keys and priorities do not matter
	share     share

	readyCount int
	readyAlone int
	aloneFrom  int64 // see NextAlone
	byState    [states]int
	byMark     [marks]int
	waiting    int // delayed records that are not due yet

	identity      uint64
	nextSequence  uint64      // sequence numbers assigned to records being dead-lettered so far
	deadLettering offsetQueue // in the order of their sequence numbers
	causes        causes
	errors        lastErrors
	handOffs      handOffs

	deadRanges   []deadRange // dead records below Start, ascending
	deadBelowLow int         // number of records in deadRanges

	tags     uint32 // the last claim tag issued
	leaseDue int64  // lower bound on lease deadlines; monotonic
	delayDue int64  // lower bound on the ends of delays; milliseconds
	delayEnd int64  // upper bound on the ends of delays; milliseconds

	unclaimedFrom, unclaimedUntil int64 // see HoldUnclaimed; monotonic
}

// never is a deadline that is never reached.
const never = math.MaxInt64

// New returns an empty window.
func New(low int64, identity uint64) *Window {
	return &Window{next: low, identity: identity, leaseDue: never, delayDue: never}
}

// Low returns the offset below which every record is settled or dead.
func (w *Window) Low() int64 { return max(w.Start(), w.live) }

// Start returns the offset of the oldest record that may still be delivered. In a sparse window, that
// includes dead records, which can be requeued.
func (w *Window) Start() int64 { return w.offsetOf(w.low) }

// High returns the offset at and after which no record has ever been leased.
func (w *Window) High() int64 { return w.next }

// Records returns the number of records that count toward ClaimLimits.WindowMax.
func (w *Window) Records() int {
	if w.Sparse {
		return w.readyCount + w.Leased() + w.byMark[closing]
	}
	return w.Size()
}

// Size returns the number of records that take space in a snapshot. In a sparse window, those are the
// unsettled ones. Otherwise they are all from Low to High, and a compacted run counts as one.
func (w *Window) Size() int {
	if w.Sparse {
		return int(w.high-w.low) - w.byState[Settled]
	}
	return int(w.high - w.low)
}

// Ready returns the number of records that can be leased now.
func (w *Window) Ready() int { return w.readyCount }

// ReadyBelow returns how many of the ready records are below an offset.
func (w *Window) ReadyBelow(offset int64) (records int) {
	for i, to := w.first, w.slotOf(offset); i < to; i = w.blockEnd(i) {
		word := w.block(i).bits[classReady]
		if to < w.blockEnd(i) {
			word &= to.bit() - 1
		}
		records += bits.OnesCount64(word)
	}
	return records
}

// Leased returns the number of records that are claimed, leased, being settled or held.
func (w *Window) Leased() int {
	return w.byMark[claimed] + w.byMark[leased] + w.byMark[settling] + w.byState[Reserved]
}

// Claims returns the number of records that are claimed but not delivered yet.
func (w *Window) Claims() int { return w.byMark[claimed] }

// AddHolders adds the holders that have leases to a set.
func (w *Window) AddHolders(holders map[uint32]bool) {
	for i := range w.all(classLeased) {
		holders[w.at(i).tag] = true
	}
}

// Delayed returns the number of records waiting for a delay or backoff to end.
func (w *Window) Delayed() int { return w.waiting + w.byMark[backingOff] }

// Dead returns the number of dead records, including those below low.
func (w *Window) Dead() int { return w.byState[Dead] + w.deadBelowLow }

// DeadLettering returns the number of records being dead-lettered.
func (w *Window) DeadLettering() int { return w.byState[DeadLettering] }

// Identity returns a number that distinguishes the window from earlier, deleted ones.
func (w *Window) Identity() uint64 { return w.identity }

// Restored is called when the log may have lost committed entries. It gives the window a new
// identity, derived from era, a number that rises with each such loss (see port.EraCounter).
func (w *Window) Restored(era int64) { w.identity = (w.identity + uint64(era)) * 0x9e3779b97f4a7c15 }

// set is the only way in which a record changes its state, its mark or its readiness.
func (w *Window) set(i slot, r *record, s State, m mark, ready bool) {
	if r.state == Delayed && w.isDelayed(i, r) { // the first test saves most records a call
		w.waiting--
	}
	if s == Delayed && m == free && !ready {
		w.waiting++
	}
	b, bit := w.block(i), i.bit()
	if r.state != s {
		w.byState[r.state]--
		w.byState[s]++
		if s == Settled { // it stays settled
			b.bits[classSettled] |= bit
		}
	}
	if r.mark != m {
		w.byMark[r.mark]--
		w.byMark[m]++
		if r.mark.hasHolder() != m.hasHolder() {
			b.bits[classLeased] ^= bit
		}
	}
	r.state, r.mark = s, m
	if w.gate != nil {
		w.setGated(i, s, ready)
	} else if ready || b.bits[classReady]&bit != 0 {
		w.setReady(i, ready)
	}
}

// setReady sets whether a record can be claimed, and returns the previous value.
func (w *Window) setReady(i slot, ready bool) (wasReady bool) {
	b := w.block(i)
	wasReady = b.bits[classReady]&i.bit() != 0
	if ready {
		b.attempts = min(b.attempts, b.records[uint(i)%blockSlots].attempts)
	}
	switch {
	case ready && !wasReady:
		b.bits[classReady] |= i.bit()
		w.readyCount++
		w.readyAlone += bits.OnesCount64(b.bits[classAlone] & i.bit())
		w.first = min(w.first, i)
	case !ready && wasReady:
		b.bits[classReady] &^= i.bit()
		w.readyCount--
		w.readyAlone -= bits.OnesCount64(b.bits[classAlone] & i.bit())
	}
	return wasReady
}

// isDelayed reports whether a record waits for its retry delay to end.
func (w *Window) isDelayed(i slot, r *record) bool {
	switch {
	case r.state != Delayed || r.mark != free:
		return false
	case w.gate != nil:
		return !w.gated(i).ready
	}
	return !w.is(classReady, i)
}

// nextReady returns the first leasable slot at or after i, or high if there is none.
func (w *Window) nextReady(i slot) slot {
	if w.readyCount == 0 {
		return w.high
	}
	if i > w.first {
		return w.nextOf(classReady, i)
	}
	w.first = w.nextOf(classReady, w.first)
	return w.first
}

// nextReadyBelow is like nextReady, but passes over records with at least the given attempts.
func (w *Window) nextReadyBelow(i slot, attempts int) slot {
	for i = w.nextReady(i); i < w.high && int(w.at(i).attempts) >= attempts; {
		b := w.block(i)
		if int(b.attempts) < attempts {
			b.attempts = AttemptsMax
			for word := b.bits[classReady]; word != 0; word &= word - 1 {
				b.attempts = min(b.attempts, b.records[bits.TrailingZeros64(word)].attempts)
			}
		}
		for i++; i < w.high && int(w.block(i).attempts) >= attempts; {
			i = w.blockEnd(i)
		}
		i = w.nextOf(classReady, i)
	}
	return i
}

// setDeadline sets when a record's lease or backoff ends, in monotonic nanoseconds.
func (w *Window) setDeadline(i slot, at int64) {
	b := w.block(i)
	w.at(i).at, b.leaseDue, w.leaseDue = at, min(b.leaseDue, at), min(w.leaseDue, at)
}

// setDelay sets when a record's delay ends, in milliseconds.
func (w *Window) setDelay(i slot, at int64) {
	b := w.block(i)
	w.at(i).at, b.delayDue, w.delayDue = at, min(b.delayDue, at), min(w.delayDue, at)
	w.delayEnd = max(w.delayEnd, at)
}

// advance moves Low past settled and dead records. Dead records block nothing. A sparse window keeps
// their slots, and any other window moves them to deadRanges.
func (w *Window) advance() {
	for w.low < w.high {
		r := w.at(w.low)
		if r.state == Dead && !w.Sparse {
			w.addDead(r.offset, r)
		} else if r.state != Settled {
			break
		}
		w.forget(w.low)
		w.low++
	}
	w.first = max(w.first, w.low)
	if w.byState[Dead] == 0 || w.at(w.low).state != Dead {
		w.live = 0
		return
	}
	i := w.slotOf(w.live)
	for i < w.high && (w.at(i).state == Settled || w.at(i).state == Dead) {
		i++
	}
	w.live = w.offsetOf(i)
}

// Apply applies a stored op. room is the number of bytes available for failure text. Text that does
// not fit is dropped.
func (w *Window) Apply(op *Op, room int) {
	w.noteChange()
	switch op.Kind {
	case Begin, AddLevel, Import:
		return
	case Compact:
		w.compact(w.low)
		return
	case MakeSparse:
		w.Sparse, w.Partitions = true, cmp.Or(w.Partitions, uint32(op.Next))
		return
	case NoteKeys:
		w.noteKeys(op)
		return
	case SetSpans:
		w.setSpans(op)
		return
	case SetFilters:
		w.Filters, _ = ParseFilters(op.Text) // Parse has validated it
		return
	case Archive:
		w.Apply(&Op{Kind: Settle, Base: op.Base, Next: op.Next}, 0)
		return
	case Keep:
		if op.Next > w.next {
			w.tidy()
			w.makeRoom(op)
		}
		return
	case OpenBreaker, CloseBreaker:
		w.BreakerOpen = op.Kind == OpenBreaker
		return
	}
	if start := w.Start(); op.Kind == Settle && op.Base <= start {
		if op.Base < start {
			w.removeDead(op.Base, min(op.Next, start))
		}
		if op.Next > w.High() {
			w.settleAll(op.Next)
			return
		}
	}
	w.tidy()
	next := op.Next
	if next > w.next {
		next = w.makeRoom(op)
	}
	if w.handOffs.bytes > 0 {
		w.endHandOffs(op)
	}
	for i, to := w.slots(op.Base, next); i < to; i++ {
		r := w.at(i)
		if r.state == Settled || r.state == Reserved && op.Kind != Settle {
			continue
		}
		switch op.Kind {
		case Lease:
			w.lease(i, r, op.Attempts)
		case Settle:
			w.causes.drop(r)
			w.forgetError(i)
			w.set(i, r, Settled, free, false)
		case Retry:
			w.retry(i, r, op)
		case Fail:
			if w.retry(i, r, op); !r.state.ended() && r.attempts > 0 {
				room = w.errors.put(w.offsetOf(i), op.Text, op.SharesText, room)
			}
		case MarkDeadLettering:
			if r.state != DeadLettering && r.state != Dead {
				room -= w.setCause(i, r, op, room)
				r.at = int64(w.nextSequence)
				w.nextSequence++
				w.set(i, r, DeadLettering, free, false)
				w.deadLettering.push(w.offsetOf(i))
			}
		case MarkDead:
			room -= w.setCause(i, r, op, room)
			r.at = 0
			w.set(i, r, Dead, free, false)
		case Requeue:
			if r.state == Dead {
				if r.offset < w.KeyFilter.Below { // it may lack the record's key
					w.KeyFilter = KeyFilter{reserved: w.KeyFilter.reserved}
				}
				w.causes.drop(r)
				w.clearCrash(i)
				w.setHistory(i, 0)
				r.attempts, r.tag, w.live = 0, NoHolder, min(w.live, r.offset)
				w.set(i, r, Available, free, true)
			}
		case HandOff:
			w.handOff(i, r, op, room)
		case Reserve:
			if !r.state.ended() {
				r.attempts, r.at, r.tag = op.Attempts, 0, NoHolder
				w.set(i, r, Reserved, free, false)
			}
		}
	}
	if op.Kind == Settle || op.Kind == MarkDead || op.Kind == Requeue {
		w.advance()
	}
}

// makeRoom extends the window for an op that ends after High, and returns the end of the part that fits.
// The new records that an op settles need no slots in a sparse window.
func (w *Window) makeRoom(op *Op) (next int64) {
	limit := w.next + max(0, int64(w.sizeMax()-w.Size()))
	if op.Base >= min(op.Next, limit) && op.Base > w.next {
		return op.Base
	}
	if op.Kind == Settle && w.Sparse {
		w.extendTo(op.Base)
		w.next = op.Next
	} else {
		w.extendTo(min(op.Next, limit))
	}
	return w.next
}

// sizeMax returns the largest Size that the window's format allows.
func (w *Window) sizeMax() int {
	if w.Sparse {
		return sparseSizeMax
	}
	return core.QueueWindowMax
}

// lease stores a record's new attempt count. A record that is claimed stays claimed, because it has
// yet to be delivered.
func (w *Window) lease(i slot, r *record, attempts uint16) {
	if r.state == DeadLettering || r.state == Dead {
		return
	}
	if r.attempts > 0 && attempts > r.attempts && w.is(classInterrupted, i) {
		w.setHistory(i, w.history(i).closed())
	}
	unchanged := r.state == Available && attempts >= r.attempts // its block's lower bound holds
	if r.attempts = attempts; !unchanged {
		w.set(i, r, Available, r.mark, r.mark == free)
	}
}

func (w *Window) retry(i slot, r *record, op *Op) {
	if r.state == DeadLettering || r.state == Dead {
		return
	}
	if r.mark == settling && op.Attempts == r.attempts { // a nack, unlike a release, shows that it has run
		w.clearCrash(i)
	}
	w.setHistory(i, w.history(i).after(op, r.attempts))
	r.attempts, r.at, r.tag = op.Attempts, op.Time, 0
	if r.attempts == 0 {
		w.forgetError(i)
	}
	if op.Time == 0 {
		w.set(i, r, Available, free, true)
		return
	}
	w.set(i, r, Delayed, free, false)
	w.setDelay(i, op.Time)
}

// setCause stores a record's failure reason and returns the bytes of text used.
func (w *Window) setCause(i slot, r *record, op *Op, room int) int {
	w.causes.drop(r)
	w.forgetError(i)
	text := op.Text
	if len(text) > room {
		text = ""
	}
	r.tag = w.causes.add(op.Reason, text, 1)
	return len(text)
}

// settleAll settles everything up to next, which is at or after the end of the window.
func (w *Window) settleAll(next int64) {
	for i := w.low; i < w.high; i++ {
		r := w.at(i)
		w.causes.drop(r)
		w.set(i, r, Settled, free, false)
	}
	w.advance()
	w.next, w.errors, w.handOffs = next, lastErrors{}, handOffs{}
	w.deadLettering = offsetQueue{} // after a Reset the same offsets may fail again
}

// Reset restarts the window at an offset, which may be an earlier one. Sequence numbers of
// dead-lettering records keep rising, because earlier dead letters may still be in flight.
func (w *Window) Reset(offset int64) {
	w.noteChange()
	w.Ungate()
	w.settleAll(w.next)
	w.removeDead(w.Oldest(), w.Low())
	w.Shrink()
	w.next, w.KeyFilter, w.Spans, w.Filters = offset, KeyFilter{}, nil, nil
	w.leaseDue, w.delayDue = never, never
}

// TextBytes is the size of the failure reasons, stored leases and extra failure ranges that the window keeps.
func (w *Window) TextBytes() int {
	return w.causes.bytes + w.errors.bytes + w.handOffs.bytes + w.Failures.extraBytes()
}
