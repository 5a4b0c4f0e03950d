package window

import "github.com/pulsemq/pulsemq/shard/queue/limit"

// noRecord ends a list of records.
const noRecord = -1

// sweepFactor is by how much the keys grow before idle ones are forgotten. To delete each with its
// last record misses the processor's cache once more, and most keys come again.
const sweepFactor = 4

// key is the records of a window with one hash that have not ended. The earliest are active; the
// others are behind them, in a list through the gate's ring.
//
// Invariant: none is behind while fewer than activeMax are active.
type key struct {
	active      int
	first, last int64 // of those behind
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
	*k = key{first: noRecord, last: noRecord, bucket: limit.Bucket{Due: ks.firstDue}}
	ks.byHash[hash] = k
	return k
}

// sweep forgets the keys that are as good as new.
func (ks *keys) sweep(now int64) {
	for hash, k := range ks.byHash {
		if k.active == 0 && (ks.interval == 0 || k.bucket.Full(now)) {
			delete(ks.byHash, hash)
			ks.spare = append(ks.spare, k)
		}
	}
	ks.sweepAt = sweepFactor*len(ks.byHash) + ringMin
}

// joinKey makes a record the latest of its key.
func (w *Window) joinKey(o int64, k *key) {
	g, s := w.gate, w.gate.at(o)
	if s.key = k; k.active < g.activeMax {
		k.active++
		w.setHold(o, open)
		return
	}
	if s.previous, s.next = k.last, noRecord; k.last == noRecord {
		k.first = o
	} else {
		g.at(k.last).next = o
	}
	k.last = o
	w.setHold(o, behind)
}

// leaveKey says that a record has ended: the next of its key has its turn.
func (w *Window) leaveKey(o int64) {
	s := w.gate.at(o)
	switch k := s.key; {
	case s.hold == behind: // it was trimmed, or leased before the gate began
		w.unlink(o)
	case k.first != noRecord:
		w.unlink(k.first)
	default:
		k.active--
	}
	s.key = nil
	w.setHold(o, open)
}

// unlink takes a record from those that are behind.
func (w *Window) unlink(o int64) {
	g, s := w.gate, w.gate.at(o)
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
	w.setHold(o, open)
}

// ratedKey is the key of a record, when keys have a rate.
func (w *Window) ratedKey(o int64) *key {
	if w.gate == nil || w.gate.interval == 0 {
		return nil
	}
	return w.gate.at(o).key
}

// takeToken says whether the rate of a key allows a claim; if not, the record is throttled.
func (w *Window) takeToken(o int64, k *key, now int64) bool {
	if k.throttled = k.throttled || k.bucket.Due > now; k.throttled {
		w.gate.due = min(w.gate.due, k.bucket.Due)
		w.setHold(o, throttled)
		return false
	}
	k.bucket.Take(now, w.gate.interval, 1)
	return true
}

// refundToken says that a claim has not become a delivery.
func (w *Window) refundToken(o int64) {
	if k := w.ratedKey(o); k != nil {
		k.bucket.Refund(w.gate.interval, 1)
		w.gate.due = min(w.gate.due, k.bucket.Due)
	}
}

// unthrottle lets the records compete again whose keys have a token.
func (w *Window) unthrottle(now int64) {
	g := w.gate
	g.due = never
	for o := w.low; o < w.high; o++ {
		switch s := g.at(o); {
		case s.hold != throttled:
		case s.key.bucket.Due > now:
			g.due = min(g.due, s.key.bucket.Due)
		default:
			s.key.throttled = false
			w.setHold(o, open)
		}
	}
}
