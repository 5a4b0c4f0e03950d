package queue

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// readAheadRecords is how many records of one priority level are kept ready for delivery.
	// Reading ahead until the window is full would use up room that all of the partition's groups
	// share.
	readAheadRecords = queueGrantRecordsMax

	// scanRecordsMax bounds the records in one read, unless its first batch has more.
	scanRecordsMax = 8192

	// readSpareBytes is added to a delivery's read size, because its first and last batches may
	// also contain records that are not part of the delivery.
	readSpareBytes = 32 << 10
)

// scanner reads the log ahead of a priority level's deliveries to find each record's key. It passes
// the records and keys to the window, which enforces the per-key limits. A scanner that has been
// replaced by a new one drops its results.
type scanner struct {
	level       *level
	read        segment.Read
	busy        bool // waiting for the store or a worker goroutine
	classifier  classifier
	pending     []run // the classifier's runs that are not admitted yet
	recordBytes int   // average record size in the latest read
	locksUntil  int64 // records below this may have held a key lock before the gate existed
	unreadable  bool  // a read failed permanently; retried only for a worker
	download    scanDownload

	dropsBacklog bool // jobs that no longer match the filter are skipped, unless they have been delivered
}

// rescan rebuilds all state derived from keys, priorities and the filter.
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
		// With locks, a job may be delivered only once the keys of all levels are known.
		v.filtersKeys = limits != window.NoKeyLimits && locks == nil
		if v.scanner, v.ahead = nil, nil; limits == window.NoKeyLimits && len(q.levels) == 1 && q.filter.selector == nil {
			v.window.Ungate()
			continue
		}
		v.window.Gate(limits, locks, q.shard().Now)
		v.scanner = &scanner{level: v,
			classifier: classifier{level: v.number, since: since,
				keyed: limits != window.NoKeyLimits, selector: q.filter.selector, selectFrom: v.window.High()}}
		if locks != nil {
			v.scanner.locksUntil = v.window.High()
		}
		if v.filtersKeys {
			v.beginScanAhead()
		}
	}
}

// recoveringLocks reports whether the per-key locks are still being rebuilt from the log.
// Deliveries wait meanwhile, because some priority level may have a record in progress whose key
// has not been read yet.
func (q *queueGroup) recoveringLocks() bool {
	return len(q.levels) > 1 && slices.ContainsFunc(q.levels, func(v *level) bool {
		return v.window.Unread() < min(v.scanner.locksUntil, q.jobsEnd())
	})
}

// needsScan reports whether the group reads ahead. It does so even while its workers are busy, so
// that an urgent record has been found by the time a worker is free.
func (q *queueGroup) needsScan() bool {
	return q.levels[0].scanner != nil && !q.passive() &&
		(len(q.workers.consumers) > 0 || slices.ContainsFunc(q.levels, (*level).scansWithoutConsumers))
}

// scansWithoutConsumers reports whether the level reads ahead although its group has no members.
func (v *level) scansWithoutConsumers() bool {
	return v.lagsOtherLevels() || v.scanner.admitsWithoutConsumers()
}

// admitsWithoutConsumers reports whether jobs must be found although nobody can take them.
func (s *scanner) admitsWithoutConsumers() bool {
	q := s.level.queue
	return (q.filter.selector != nil || q.needsSweep()) && !s.unreadable
}

// lagsOtherLevels reports whether this priority level has yet to scan past records that other
// levels have settled. The group's committed offset can be held back just because those records are
// unscanned, so such a level scans even without workers.
func (v *level) lagsOtherLevels() bool {
	w := v.window
	return w.Ready() == 0 && !v.scanner.unreadable &&
		slices.ContainsFunc(v.queue.levels, func(other *level) bool {
			return other != v && other.window.High() > w.Unread()
		})
}

// scan reads ahead and adds as many records to the windows as fit. The admitted result is true if
// it added any. The more result is true if it stopped because the turn's read budget or the memory
// ran out, or to let deliveries go first.
func (q *queueGroup) scan() (admitted, more bool) {
	if !q.needsScan() {
		return false, false
	}
	for _, v := range q.levels {
		admittedAhead, moreAhead := v.advanceAhead()
		admittedNow, moreNow := v.scanner.advance()
		admitted, more = admitted || admittedAhead || admittedNow, more || moreAhead || moreNow
	}
	return admitted, more
}

// advance is scan for one scanner.
func (s *scanner) advance() (admitted, more bool) {
	v, q := s.level, s.level.queue
	before, size := v.window.Unread(), v.window.Size()
	for !s.busy && s.mayRead() && !q.wakeup.stalled && q.needsScan() && s.admit() {
		if more = q.partition.ReadBudgetExhausted() || !q.shard().HasReadMemory(queueGrantBytes); more {
			break
		}
		if s.begin(); v.ahead != nil && s == v.scanner {
			more = true // one read at a time, so that the deliveries don't wait for long turns
			break
		}
	}
	if w := v.window; q.filter.selector != nil && w.Sparse && w.Size() > size {
		v.add(window.Op{Kind: window.Keep, Base: w.High() - 1, Next: w.High()})
	}
	return v.window.Unread() > before, more
}

// admit passes scanned records to the window, and reports whether another read is needed.
func (s *scanner) admit() bool {
	v, w := s.level, s.level.window
	limits := v.claimLimits(1)
	var end int64 // the records below this offset fit in the window
	for o := w.Unread(); o < limits.End && s.wants(o); o = w.Unread() {
		if o >= end { // only some of the records admitted so far may have used up room
			if end = w.High() + int64(max(0, v.windowMax()-w.Records())); o >= end {
				v.compact()
				break
			}
		}
		for len(s.pending) > 0 && s.pending[0].next <= o {
			s.pending = s.pending[1:]
		}
		if len(s.pending) == 0 {
			if w.AdmitKnown(s.classifier.keyed) {
				continue
			}
			return v.trimmed == 0 // after a trim, wait until its op is stored
		}
		switch r := &s.pending[0]; {
		case r.kind == runOther && w.Skip(min(r.next, limits.End)):
			v.addSkip(o, w.High())
		case s.isAhead() && v.ahead.filter.MayHave(r.key):
			w.PassUnread()
		case r.kind == runOwn && !(r.unmatched && s.dropsBacklog && w.Untouched(o)):
			w.Admit(r.key, limits.Now)
			v.noteExpiry(o, r.expiresAt)
		case !w.Exclude():
		case r.kind == runCorrupt:
			v.add(window.Op{Kind: window.MarkDead, Base: o, Next: o + 1, Reason: window.Corrupt})
		default:
			v.add(window.Op{Kind: window.Settle, Base: o, Next: o + 1})
		}
	}
	return false
}

// wants reports whether the next record should be admitted.
func (s *scanner) wants(offset int64) bool {
	q, w := s.level.queue, s.level.window
	if len(q.workers.consumers) == 0 && (!s.admitsWithoutConsumers() || !q.needsSweep() && w.KeyWaiting() >= readAheadRecords) {
		return s.level.lagsOtherLevels()
	}
	return w.Ready()-w.ReadyAlone()-s.level.stranded < readAheadRecords || offset < s.locksUntil || s.download.returned ||
		s.level.ahead != nil && !s.isAhead() && offset < s.level.ahead.next
}

// compact makes room in a full window that has nothing to deliver, so that waiting records don't
// block other keys.
func (v *level) compact() {
	if w := v.window; w.Ready() == 0 && w.TakeCompaction() {
		v.add(window.Op{Kind: window.Compact})
	}
}

func (s *scanner) begin() {
	p, r := s.level.queue.partition, &s.read
	s.busy, s.download.returned = true, false
	p.shard.Memory.Responses += queueGrantBytes
	r.Offset, r.Limit = core.Offset(s.level.window.Unread()), s.level.queue.readLimit()
	r.BytesMax, r.RecordsMax, r.Owner = queueGrantBytes, scanRecordsMax, s
	p.Read(r)
}

// ReadDone finds the key and priority level of each record that was read. It does so on a worker
// goroutine if any batch needs decompressing.
func (s *scanner) ReadDone(r *segment.Read) {
	q, p := s.level.queue, s.level.queue.partition
	p.ChargeRead(r.Bytes)
	s.unreadable = s.unreadable && r.Err != nil
	s.recordBytes = r.Bytes / max(1, r.Records)
	s.classifier.runs, s.classifier.sample = s.classifier.runs[:0], matchSample{}
	switch {
	case s.replaced() || p.Retired || p.shard.Stopping:
	case r.Err != nil && s.isAhead():
		s.level.ahead = nil
	case port.DownloadOf(r.Err) != nil:
		s.awaitDownload(port.DownloadOf(r.Err))
	case r.Err != nil:
		s.failed(p.ReadError(r))
	case r.Next <= r.Offset:
		q.stall()
	case !s.classifier.needsDecompression(r):
		s.classifier.classify(r, &p.shard.Records)
	case p.shard.Ports.Workers.Submit(s):
		return
	default:
		q.stall()
	}
	s.Done()
}

// readBytes estimates how many bytes a delivery must read. A generous limit would waste I/O,
// because the disk always reads up to the limit. If the estimate is too low, the rest goes into the
// next delivery.
func (s *scanner) readBytes(span window.Span) int {
	return int(span.Next-span.Base)*s.recordBytes + readSpareBytes
}

// failed handles a read error in the same way as a read error during a delivery.
func (s *scanner) failed(err *proto.Error) {
	q, at := s.level.queue, int64(s.read.Offset)
	switch d := err.Damage; {
	case errors.Is(s.read.Err, segment.ErrReadFailed):
		q.awaitDisk(err)
	case d != nil && d.BaseOffset <= at && at < d.NextOffset:
		q.partition.GiveUpCorrupt(&s.read)
		s.classifier.add(run{next: d.NextOffset, kind: runCorrupt})
	case err.Code == proto.CodeOverloaded, err.Code == proto.CodeOffsetOutOfRange:
		q.stall()
	default:
		q.stall()
		s.unreadable = true
		q.failConsumers(err)
	}
}

// Run classifies on a worker goroutine. The shard leaves the read and classifier alone until Done.
func (s *scanner) Run() { s.classifier.classify(&s.read, new(proto.RecordIterator)) }

// Done releases the read. The classified records then wait to be admitted to the window.
func (s *scanner) Done() {
	q := s.level.queue
	if q.filter.selector != nil && s.level.number == 0 && !s.replaced() {
		q.filter.sample.add(s.classifier.sample)
	}
	s.read.Release()
	q.shard().Memory.Responses -= queueGrantBytes
	s.busy, s.pending = false, s.classifier.runs
	q.enqueue()
}
