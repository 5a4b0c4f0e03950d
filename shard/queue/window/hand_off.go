package window

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// A gateway, such as the HTTP API, hands leases off to workers that have no connection to the broker. Such
// a lease is stored, so that it outlasts the gateway and the partition's leader.

const (
	// Detached is the holder of a handed-off lease whose member has disconnected.
	Detached = math.MaxUint32

	// handOffBytes is the maximum size of a handed-off lease in a snapshot, excluding its member ID.
	handOffBytes = 32

	// handOffReserved is like textReserved. It is smaller, so that nack reasons cannot crowd out leases.
	handOffReserved = core.QueueTextBytesMax / 8

	// aloneMarkReserved is between the two: nack reasons cannot crowd out marks, nor marks leases.
	aloneMarkReserved = core.QueueTextBytesMax / 4
)

// HandedOff is a stored lease.
type HandedOff struct {
	Member string
	Token  uint64 // the fencing token
	until  int64  // milliseconds; 0 for a record that must run alone (see crashMark)
}

// handOffs holds the stored leases. One that has expired stays until its record's next op.
//
// Invariant: each of these records is Available, and its attempt count is that of the lease.
type handOffs struct {
	byOffset map[int64]HandedOff
	bytes    int
}

// put stores or renews a lease. A new one that does not fit is not stored.
func (h *handOffs) put(offset int64, lease HandedOff, room int) {
	size, reserved := handOffBytes+len(lease.Member), handOffReserved
	if lease.until == 0 {
		reserved = aloneMarkReserved
	}
	if freed := h.drop(offset); freed < size && room+freed-size < reserved {
		return
	}
	if h.byOffset == nil {
		h.byOffset = map[int64]HandedOff{}
	}
	h.byOffset[offset] = lease
	h.bytes += size
}

// drop forgets a lease, and returns the bytes that this frees.
func (h *handOffs) drop(offset int64) int {
	lease, known := h.byOffset[offset]
	if !known {
		return 0
	}
	size := handOffBytes + len(lease.Member)
	delete(h.byOffset, offset)
	if h.bytes -= size; h.bytes == 0 {
		h.byOffset = nil
	}
	return size
}

// endHandOffs forgets the stored leases that an op ends or replaces with another attempt.
func (w *Window) endHandOffs(op *Op) {
	for i, to := w.slots(op.Base, op.Next); i < to; i++ {
		switch r := w.at(i); {
		case op.Kind == Requeue:
		case op.Kind == Lease && op.Attempts == r.attempts:
		case op.Kind == HandOff && op.Attempts <= r.attempts:
		default:
			w.handOffs.drop(r.offset)
		}
	}
}

// handOff stores a lease, unless the record has been leased again. With queue.attempts=relaxed, that can
// happen while the op is being written.
func (w *Window) handOff(i slot, r *record, op *Op, room int) {
	if !r.state.ended() && r.attempts <= op.Attempts {
		w.lease(i, r, op.Attempts)
		if op.Time == 0 {
			w.setHistory(i, w.history(i)|interrupted)
		}
		if op.Time != 0 || op.Identity != notAlone {
			w.handOffs.put(r.offset, HandedOff{op.Text, op.Identity, op.Time}, room)
		}
	}
}

// DetachedLease returns the lease of a record whose holder is Detached.
func (w *Window) DetachedLease(offset int64) (HandedOff, bool) {
	return w.handOffs.byOffset[offset], w.Holds(Detached, offset)
}

// RecoverHandOffs leases the records whose stored leases have not expired to Detached, and marks those that
// must run alone. It must be called before Recover. now is in monotonic nanoseconds and wall is in milliseconds.
func (w *Window) RecoverHandOffs(now, wall int64) {
	for _, offset := range slices.Sorted(maps.Keys(w.handOffs.byOffset)) {
		i, until := w.slotOf(offset), w.handOffs.byOffset[offset].until
		if until == 0 {
			w.block(i).put(classCrashed, i, true)
			w.setAlone(i, true)
		} else if left := min(until-wall, core.QueueAckTimeoutMax.Milliseconds()); left > 0 {
			w.Resume(Detached, w.at(i).attempts, offset, offset+1, now+left*int64(time.Millisecond))
		}
	}
}

func (h *handOffs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(h.byOffset)))
	previous := int64(0)
	for _, offset := range slices.Sorted(maps.Keys(h.byOffset)) {
		lease := h.byOffset[offset]
		b = binary.AppendUvarint(b, uint64(offset-previous))
		b = binary.BigEndian.AppendUint64(binary.AppendVarint(b, lease.until), lease.Token)
		b, previous = appendReason(b, NoReason, lease.Member), offset
	}
	return b
}

func (w *Window) readHandOffs(r *reader) {
	offset := int64(0)
	for n := r.uvarint(uint64(w.Size())); n > 0 && r.err == nil; n-- {
		offset += int64(r.uvarint(uint64(w.High() - offset)))
		lease := HandedOff{until: r.time(), Token: r.u64()}
		_, lease.Member = r.reason()
		if i, ok := w.lookup(offset); ok && w.at(i).state == Available && w.at(i).attempts > 0 {
			w.handOffs.put(offset, lease, core.QueueTextBytesMax)
		} else {
			r.fail(fmt.Errorf("found a lease for record %d, which has not been delivered", offset))
		}
	}
}
