package window

// DeadLetteringRecord is a record on its way to the dead-letter topic.
type DeadLetteringRecord struct {
	Offset   int64
	Sequence uint64 // sequence number among the window's records being dead-lettered; gapless even across crashes
	Attempts uint16
	Reason   Reason
	Text     string
}

// AppendDeadLettering appends to list the records that are being dead-lettered, in the order of their
// sequence numbers. It starts at the given sequence number, and stops when list has limit entries.
func (w *Window) AppendDeadLettering(list []DeadLetteringRecord, number uint64, limit int) []DeadLetteringRecord {
	for rest, passed := w.deadLettering, true; !rest.empty() && len(list) < limit; {
		i, ok := w.lookup(rest.pop())
		if !ok || w.peek(i).state != DeadLettering {
			if passed {
				w.deadLettering = rest
			}
			continue
		}
		passed = false
		if r := w.peek(i); uint64(r.at) >= number {
			reason, text := w.causes.of(r)
			list = append(list, DeadLetteringRecord{r.offset, uint64(r.at), r.attempts, reason, text})
		}
	}
	return list
}

// RecordInfo describes one record.
type RecordInfo struct {
	Offset     int64
	Attempts   uint16
	State      State
	Leased     bool
	Holder     uint32 // set if the record is leased
	Member     string // set if the holder is Detached
	Lease      int64  // lease deadline, in monotonic nanoseconds
	Delay      int64  // end of a delayed record's delay, in milliseconds
	BackingOff bool   // backing off until Lease, because its last lease was lost
	Reason     Reason
	Text       string // why it failed permanently, or the last error of a record that has not ended
}

// IsDead reports whether the record is dead and will never be delivered again.
func (l RecordInfo) IsDead() bool { return l.State == Dead }

// IsLive reports whether the record may still go to a worker or the dead-letter topic.
func (l RecordInfo) IsLive() bool { return l.State != Dead }

// Retrying reports whether the record waits for a retry delay or a snooze to end.
func (l RecordInfo) Retrying() bool { return l.State == Delayed }

// Find returns the first unsettled record at or after from that the filter accepts. A nil filter accepts
// all. The filter must not depend on Reason or Text. An unsettled record before the window's start (Low)
// is always dead.
func (w *Window) Find(from int64, which func(RecordInfo) bool) (RecordInfo, bool) {
	for i := range w.deadRanges {
		if p := &w.deadRanges[i]; p.next > from {
			c := &w.causes.list[p.tag]
			if l := (RecordInfo{Offset: max(p.base, from), Attempts: p.attempts, State: Dead,
				Reason: c.reason, Text: c.text}); which == nil || which(l) {
				return l, true
			}
		}
	}
	for i := w.slotOf(from); i < w.high; i++ {
		if r := w.peek(i); r.state != Settled {
			if l := w.info(i, r); which == nil || which(l) {
				if l.Reason, l.Text = w.causes.of(r); !r.state.ended() {
					l.Text = w.errors.byOffset[l.Offset]
				}
				return l, true
			}
		}
	}
	return RecordInfo{}, false
}

func (w *Window) info(i slot, r *record) RecordInfo {
	l := RecordInfo{Offset: w.offsetOf(i), Attempts: r.attempts, State: r.state,
		Leased: r.mark == leased || r.mark == settling}
	if r.mark == backingOff {
		l.State, l.BackingOff, l.Lease = Delayed, true, r.at
	} else if l.Leased {
		if l.Holder, l.Lease = r.tag, r.at; r.tag == Detached {
			l.Member = w.handOffs.byOffset[l.Offset].Member
		}
	} else if r.state == Delayed {
		if l.Delay = r.at; !w.isDelayed(i, r) {
			l.State, l.Delay = Available, 0 // the delay is over, matching the counters
		}
	}
	return l
}

// Pending reports whether the window holds a record that may still be delivered.
func (w *Window) Pending(offset int64) bool {
	i, ok := w.lookup(offset)
	return ok && !w.peek(i).state.ended()
}

// Overtaken reports whether a record has been snoozed, or whether a later one has been settled.
func (w *Window) Overtaken(offset int64) bool {
	i, ok := w.lookup(offset)
	return ok && (w.peek(i).state == Delayed || w.next-offset > int64(w.high-i) || w.nextOf(classSettled, i) < w.high)
}

// Unsettled returns the number of unsettled records from Low to an offset, including those not yet in the
// window.
func (w *Window) Unsettled(below int64) (records int64) {
	for i, to := w.slots(w.Low(), below); i < to; i++ {
		if w.peek(i).state != Settled {
			records++
		}
	}
	return records + max(0, below-w.High())
}
