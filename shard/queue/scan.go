package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// admittedEnough is how many records of a level are kept ready. To fill the window would take
	// room that all groups of the partition share.
	admittedEnough = queueGrantRecordsMax

	// scanRecordsMax bounds what one read brings, unless its first batch has more.
	scanRecordsMax = 8192

	// readSpareBytes is for the records that share a batch with the first and last of a delivery.
	readSpareBytes = 32 << 10
)

// scanner reads the log ahead of a level's deliveries, and admits its records to the window's gate
// with their keys. One that is no longer its level's has been replaced: what it finds is dropped.
type scanner struct {
	level       *level
	read        segment.Read
	busy        bool // with the store or a worker
	classifier  classifier
	pending     []run // of the classifier's, those that are not admitted yet
	recordBytes int   // on average, in the latest read
	locksUntil  int64 // records below may have had their key's lock before the gate began
	unreadable  bool  // a read has failed for good: only a member has it tried again
}

// rescan begins anew with what is derived from keys and priorities.
func (q *queueGroup) rescan() {
	limits := q.keyLimits()
	var locks window.KeyLocks
	if len(q.levels) > 1 && limits.Active != core.CountUnlimited {
		locks = window.KeyLocks{}
	}
	var since []int64
	for _, v := range q.levels {
		since = append(since, v.window.Since)
	}
	for _, v := range q.levels {
		if v.scanner = nil; limits == window.NoKeyLimits && len(q.levels) == 1 {
			v.window.Ungate()
			continue
		}
		v.window.Gate(limits, locks, q.shard().Now)
		v.scanner = &scanner{level: v,
			classifier: classifier{level: v.number, since: since,
				keyed: limits != window.NoKeyLimits}}
		if locks != nil {
			v.scanner.locksUntil = v.window.High()
		}
	}
}

// findsLocks says that nothing may be claimed yet: a level may have a record at work whose key is
// not known.
func (q *queueGroup) findsLocks() bool {
	return len(q.levels) > 1 && slices.ContainsFunc(q.levels, func(v *level) bool {
		return v.window.Unread() < min(v.scanner.locksUntil, int64(q.partition.HighWatermark()))
	})
}

// scans says whether the group reads ahead. It does while its members are busy, too: an urgent
// record is then found by the time that one of them is free.
func (q *queueGroup) scans() bool {
	return q.levels[0].scanner != nil &&
		(len(q.shares) > 0 || slices.ContainsFunc(q.levels, (*level).scansAlone))
}

// scansAlone reports whether the level reads ahead although its group has no members.
func (v *level) scansAlone() bool {
	return v.trails() || v.queue.sweeps() && !v.scanner.unreadable
}

// trails says that the level may hold the group's offset back only because it has not passed what
// other levels have settled. It does that without members, too.
func (v *level) trails() bool {
	w := v.window
	return w.Ready() == 0 && !v.scanner.unreadable &&
		slices.ContainsFunc(v.queue.levels, func(other *level) bool {
			return other != v && other.window.High() > w.Unread()
		})
}

// scan admits what there is room for, and says whether that was anything, and whether more is to be
// read than the turn or the memory allow.
func (q *queueGroup) scan() (admitted, more bool) {
	if !q.scans() {
		return false, false
	}
	for _, v := range q.levels {
		before := v.window.Unread()
		for s := v.scanner; !s.busy && !q.stalled && q.scans() && s.admit(); s.begin() {
			if q.partition.Exhausted() || !q.shard().Readable(queueGrantBytes) {
				more = true
				break
			}
		}
		admitted = admitted || v.window.Unread() > before
	}
	return admitted, more
}

// admit hands what was read to the window, and says whether that wants more.
func (s *scanner) admit() bool {
	v, w := s.level, s.level.window
	limits := v.claimLimits(1)
	end := w.High() + int64(max(0, limits.WindowMax-w.Records()))
	for o := w.Unread(); o < limits.End && s.wants(o); o = w.Unread() {
		if o >= end {
			v.compact()
			break
		}
		for len(s.pending) > 0 && s.pending[0].next <= o {
			s.pending = s.pending[1:]
		}
		if len(s.pending) == 0 {
			return v.trimmed == 0 // else it goes on where the log begins, when that is stored
		}
		switch r := &s.pending[0]; {
		case r.kind == runOwn:
			w.Admit(r.key, limits.Now)
			v.noteExpiry(o, r.expiresAt)
		case !w.Exclude():
		case r.kind == runDamaged:
			v.add(window.Op{Kind: window.MarkDead, Base: o, Next: o + 1, Reason: window.Damaged})
		default:
			v.add(window.Op{Kind: window.Settle, Base: o, Next: o + 1})
		}
	}
	return false
}

// wants says whether the next record is to be admitted.
func (s *scanner) wants(offset int64) bool {
	if q := s.level.queue; len(q.shares) == 0 && (!q.sweeps() || s.unreadable) {
		return s.level.trails()
	}
	return s.level.window.Ready() < admittedEnough || offset < s.locksUntil
}

// compact makes room in a full window that has nothing to deliver, so that records that wait do not
// stop those of other keys.
func (v *level) compact() {
	if w := v.window; w.Ready() == 0 && v.queue.shard().writes(core.LevelWindows) &&
		w.TakeCompaction() {
		v.add(window.Op{Kind: window.Compact})
	}
}

func (s *scanner) begin() {
	p, r := s.level.queue.partition, &s.read
	s.busy = true
	p.shard.Memory.Answers += queueGrantBytes
	r.Log, r.Offset, r.Limit = p.Log, core.Offset(s.level.window.Unread()), p.HighWatermark()
	r.BytesMax, r.RecordsMax, r.Owner = queueGrantBytes, scanRecordsMax, s
	if p.shard.Store.Read(r) {
		s.ReadDone(r)
	}
}

// ReadDone has the batches classified: by a worker when some have to be decompressed.
func (s *scanner) ReadDone(r *segment.Read) {
	q, p := s.level.queue, s.level.queue.partition
	p.Spent(r.Bytes)
	s.recordBytes = r.Bytes / max(1, r.Records)
	s.classifier.runs = s.classifier.runs[:0]
	switch {
	case s.level.scanner != s || p.Gone || p.shard.Stopping:
	case r.Err != nil:
		s.failed(p.ReadError(r))
	case r.Next <= r.Offset:
		q.stall()
	case !s.classifier.decompresses(r.Slices):
		s.classifier.classify(r, &p.shard.Records)
	case p.shard.Ports.Workers.Submit(s):
		return
	default:
		q.stall()
	}
	s.Done()
}

// readBytes is about how much a delivery has to read. The disk is asked for all that a read may
// bring; when it is too little, the rest is the next delivery.
func (s *scanner) readBytes(span window.Span) int {
	return int(span.Next-span.Base)*s.recordBytes + readSpareBytes
}

// failed does what a delivery does whose read fails.
func (s *scanner) failed(err *proto.Error) {
	q, at := s.level.queue, int64(s.read.Offset)
	switch d := err.Damage; {
	case d != nil && d.BaseOffset <= at && at < d.NextOffset:
		s.classifier.add(run{next: d.NextOffset, kind: runDamaged})
	case err.Code == proto.CodeOverloaded, err.Code == proto.CodeOffsetOutOfRange:
		q.stall()
	default:
		q.stall()
		s.unreadable = true
		q.endShares(err)
	}
}

// Run works on a worker. The read and the classifier are left alone until Done.
func (s *scanner) Run() { s.classifier.classify(&s.read, new(proto.RecordIterator)) }

// Done goes on with what was found.
func (s *scanner) Done() {
	q := s.level.queue
	s.read.Release()
	q.shard().Memory.Answers -= queueGrantBytes
	s.busy, s.pending = false, s.classifier.runs
	q.enqueue()
}
