package schedule

import "github.com/pulsemq/pulsemq/core/memory"

// yieldsMax limits how often the turn of a stalled delivery doubles.
const yieldsMax = 3

// deliveryMemory pays for a delivery's copy of its batch.
type deliveryMemory struct {
	reservation memory.Reservation
	needed      int   // 0 until the batch has been read once
	since       int64 // when it was reserved; monotonic
	yields      int
	ended       bool // a read that is still in flight must not reserve
}

// reserve reports whether the delivery has memory for a batch of the given size.
func (d *delivery) reserve(bytes int) bool {
	m, w := &d.memory, d.reader.writer
	switch m.needed = bytes; {
	case m.ended:
		return false
	case bytes <= m.reservation.Bytes():
		return true
	case w.Shard.Ledger.DelayedMessages.Reserve(&m.reservation, memory.Principal{}, bytes-m.reservation.Bytes()):
		m.since = w.Shard.Now
		return true
	}
	w.shared.shortUntil = w.Shard.Now + recheckInterval
	return false
}

// yieldMemory pauses a stalled delivery while others wait for memory, so that a partition without a leader
// doesn't stop them. Its turns get longer, in case the partition is only slow.
func (d *delivery) yieldMemory() {
	m, w := &d.memory, d.reader.writer
	now, turn := w.Shard.Now, stallTime<<m.yields
	if m.reservation.Large() && now < w.shared.shortUntil && now-m.since >= turn {
		d.release()
		d.retryAt, m.yields = now+turn, min(m.yields+1, yieldsMax)
	}
}

// release stops sending the batch, and frees it.
func (d *delivery) release() {
	d.rpc.Cancel()
	d.inFlight = false
	d.reader.release()
	d.reader.Shard.Ledger.DelayedMessages.Release(&d.memory.reservation)
}

func (d *delivery) end() {
	d.release()
	d.memory.ended = true
}
