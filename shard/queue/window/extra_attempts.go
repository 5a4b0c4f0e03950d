package window

// A worker's crash interrupts all of its jobs, and the broker can't know which one caused it. An
// interrupted attempt therefore counts at first. Once a job has been nacked, which shows that it doesn't
// crash every worker, it gets an extra attempt for each interrupted one (ADR 19). Only a sparse window
// keeps this history.

// ExtraAttemptsMax is the most extra attempts that a record can get.
const ExtraAttemptsMax = 3

// history is the durable state from which a record's extra attempts follow.
type history uint8

const (
	earlierCrashes history = ExtraAttemptsMax // mask for the number of earlier interrupted attempts
	wasNacked      history = 4
	interrupted    history = 8 // the worker disconnected in the latest attempt, and has not nacked it

	historyBits = 4
)

func (w *Window) history(i slot) (h history) {
	for n, word := range w.block(i).bits[classHistory:] {
		h |= history(word>>(uint(i)%blockSlots)&1) << n
	}
	return h
}

func (w *Window) setHistory(i slot, h history) {
	if b := w.block(i); w.Sparse {
		for n := range class(historyBits) {
			b.put(classHistory+n, i, h>>n&1 != 0)
		}
	}
}

// closed returns the history once the latest attempt can no longer get an outcome.
func (h history) closed() history {
	if h&interrupted != 0 && h&earlierCrashes < ExtraAttemptsMax {
		h++
	}
	return h &^ interrupted
}

// after returns the history after a Retry or Fail op for a record with the given attempts.
func (h history) after(op *Op, attempts uint16) history {
	if op.Attempts > attempts || op.Attempts == attempts && op.Kind == Retry {
		h = h.closed() // the op is not the outcome of that attempt
	}
	if op.Kind == Fail {
		h |= wasNacked
	}
	return h &^ interrupted
}

// attemptsMax returns a record's own limit, given the topic's. 0 means unlimited.
func (w *Window) attemptsMax(h history, limit uint16) uint16 {
	if limit > 0 && h&wasNacked != 0 && !w.NoExtraAttempts {
		return limit + uint16(h.closed()&earlierCrashes)
	}
	return limit
}

// exhausted reports whether a record has no attempts left.
func (w *Window) exhausted(i slot, limit uint16) bool {
	attempts := w.peek(i).attempts
	return limit > 0 && attempts >= limit && attempts >= w.attemptsMax(w.history(i), limit)
}

// LastAttempt reports whether a nack in the given attempt would fail the record at base permanently. The
// same is true of all records in [base, end). The records in [base, next) must be unsettled.
func (w *Window) LastAttempt(attempt, limit uint16, base, next int64) (last bool, end int64) {
	if limit == 0 || attempt < limit {
		return false, next
	}
	if w.NoExtraAttempts {
		return true, next
	}
	for i, to := w.slots(base, next); i < to; i++ {
		h, r := w.history(i), w.peek(i)
		if attempt > r.attempts {
			h = h.closed()
		}
		if is := attempt >= limit+uint16(h&earlierCrashes); r.offset == base {
			last = is
		} else if is != last {
			return last, r.offset
		}
	}
	return last, next
}
