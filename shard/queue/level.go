package queue

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// levelWeightBits gives a level four times the deliveries of the one below.
	levelWeightBits = 2

	// searchTimeout limits how long a group's first worker waits while the log is scanned for the
	// first record of each higher priority. After that, records of lower priority are delivered
	// while the scan continues.
	searchTimeout = time.Second
)

// level tracks a group's progress through the records of one priority in a partition. Each level
// has its own window over the same log and settles other levels' records as it passes them, so an
// urgent record is reached no matter how long the backlog before it is. Most groups have one level.
type level struct {
	queue   *queueGroup
	number  uint8
	window  *window.Window // owned by the offset table
	removed bool           // the table no longer has the window

	scanner     *scanner          // nil while keys, priorities and filters do not matter
	ahead       *scanAhead        // nil unless it passes waiting jobs that the scanner has yet to read
	filtersKeys bool              // the window keeps a KeyFilter
	notingKeys  bool              // an op in flight changes the KeyFilter
	deadLetters *deadLetterWriter // nil until a record needs dead-lettering
	lostAcks    map[int64]lostAck // by offset; at most one for each job in the window
	trimmed     core.Offset       // an op in flight settles everything below this offset
	served      int64             // records delivered in the current round of levels
	charged     int               // its share of Shard.jobs
	shedding    bool              // ops in flight discard dead jobs to make room
	memory      int               // the window's memory when it was last charged
	expiredRun  int               // length of the current streak of expired records

	expiries jobTimes // in Unix milliseconds
	dead     archive.LevelState

	stranded int // due retries that wait for a download, and so don't count toward queue.window.max
}

// loadLevels syncs the levels with the group's windows in the offset table.
func (q *queueGroup) loadLevels() {
	windows := q.partition.Offsets.Table.Windows(q.name)
	for _, v := range q.levels[min(len(windows), len(q.levels)):] {
		v.scanner, v.ahead, v.removed = nil, nil, true
		v.charge()
	}
	q.levels = q.levels[:min(len(windows), len(q.levels))]
	for i := len(q.levels); i < len(windows); i++ {
		windows[i].NoExtraAttempts = q.shard().Options.NoExtraAttempts
		q.levels = append(q.levels, &level{queue: q, number: uint8(i), window: windows[i]})
	}
	q.storing.levels, q.storing.sparse = false, false
	q.breaker.stored = q.started() && q.levels[0].window.BreakerOpen
	q.gaps = nil
	q.rescan()
	q.beginSearch()
}

// lacksLevels reports whether deliveries must wait until the group has stored a window for each of
// the topic's priority levels. New levels start at the highest offset that the existing ones have
// reached.
func (q *queueGroup) lacksLevels() bool {
	return q.storing.levels || len(q.levels) < q.config().Priorities
}

// addLevels writes ops for the topic's priority levels that the group does not have yet. A passive group
// imports them instead, because they must begin where they do in the other cluster.
func (q *queueGroup) addLevels() {
	if q.storing.levels || q.passive() {
		return
	}
	q.storing.levels = true
	since := q.high()
	for i := len(q.levels); i < q.config().Priorities; i++ {
		q.pending.ops = append(q.pending.ops, window.Op{Kind: window.AddLevel, Level: uint8(i), Base: since,
			Next: since, Identity: q.partition.queueIdentity(q.name) + uint64(i)})
	}
	q.markDirty()
}

func (q *queueGroup) beginSearch() {
	if q.wakeup.searchUntil = 0; len(q.levels) > 1 {
		q.wakeup.searchUntil = q.shard().Now + int64(searchTimeout)
	}
}

// searching reports whether deliveries are on hold because there may be urgent records that the
// scan has not found yet.
func (q *queueGroup) searching() bool {
	if q.wakeup.searchUntil != 0 && q.shard().Now < q.wakeup.searchUntil {
		for _, v := range q.levels[1:] {
			if w := v.window; w.Ready()+w.Leased()+w.Delayed()+w.KeyWaiting() == 0 &&
				w.Unread() < int64(q.partition.RecordsEnd()) {
				return true
			}
		}
	}
	q.wakeup.searchUntil = 0
	return false
}

// nextLevel returns the level for the consumer's next delivery and how many records it may deliver
// before another level's turn, or nil if no level has records. It is a weighted round robin in
// which the highest level goes first. suspects is the result of takesAlone.
func (s *consumer) nextLevel(attemptsBelow int, suspects *level) (next *level, records int64) {
	levels := s.queue.levels
	if len(levels) == 1 {
		return levels[0], math.MaxInt64
	}
	var highest *level
	competing := 0
	for _, v := range levels {
		if v == suspects || s.claimableAt(v) && (attemptsBelow == 0 || v.leastAttempts() < attemptsBelow) {
			if highest, competing = v, competing+1; v.served < v.quantum() {
				next = v
			}
		}
	}
	if next == nil || competing == 1 {
		for _, v := range levels {
			v.served = 0
		}
		next = highest
	}
	if competing <= 1 {
		return next, math.MaxInt64
	}
	return next, next.quantum() - next.served
}

// refund is called for records that were reserved for a delivery but not delivered, or that a worker has declined.
// They then count toward neither this priority level's share of deliveries nor the group's rate limit.
func (v *level) refund(records int) {
	v.served = max(0, v.served-int64(records))
	if t := v.queue.permits; t != nil {
		t.next.Unused += records
	}
}

// quantum returns how many records the level may deliver per round.
func (v *level) quantum() int64 { return deliveryRecordsMin << (levelWeightBits * v.number) }

// claimLimits returns the limits for a delivery of up to the given number of records.
func (v *level) claimLimits(records int64) window.ClaimLimits {
	q, p := v.queue, v.queue.partition
	limits := window.ClaimLimits{Records: int(min(records, queueGrantRecordsMax)),
		Start: v.claimStart(), End: q.jobsEnd(), AttemptsMax: q.attemptsMax(),
		LeasedMax: q.config().WindowMax, Now: p.shard.Now}
	if v.window.High() < limits.End { // windowMax limits only new records
		limits.WindowMax = v.windowMax()
	}
	return limits
}

// available returns the number of records that could be leased now.
func (v *level) available() int64 {
	ready := int64(v.window.Ready())
	if v.scanner != nil {
		return ready
	}
	return ready + v.newRecords()
}

// newRecords returns how many records after the end of the window would still fit in it.
func (v *level) newRecords() int64 {
	limits := v.claimLimits(1)
	return max(0, min(limits.End-v.window.High(), int64(limits.WindowMax-v.window.Records())))
}

func (v *level) leastAttempts() int {
	limits := v.claimLimits(1)
	return v.window.LeastAttempts(&limits)
}

// add puts an op into the turn's frame.
func (v *level) add(op window.Op) {
	op.Level = v.number
	v.queue.pending.ops = window.Add(v.queue.pending.ops, op)
	v.queue.markDirty()
}

// failAllPermanently permanently fails records that are already marked in the window.
func (v *level) failAllPermanently(exhausted []window.Range, reason window.Reason) {
	for _, r := range exhausted {
		for from := r.Base; from < r.Next; {
			end, attempts := v.window.AttemptRun(from, r.Next)
			v.failPermanently(from, end, attempts, reason, "")
			from = end
		}
	}
}

// failPermanently dead-letters records, or marks them dead if there is no dead-letter topic. It
// also stores their attempt count if that is not on disk yet.
func (v *level) failPermanently(base, next int64, attempts uint16, reason window.Reason, text string) {
	v.queue.failed += next - base
	if v.queue.config().Attempts == core.QueueAttemptsRelaxed {
		v.add(window.Op{Kind: window.Lease, Base: base, Next: next, Attempts: attempts})
	}
	op := window.Op{Kind: window.MarkDead, Base: base, Next: next, Reason: reason, Text: text}
	if v.queue.hasDeadLetterTopic() {
		op.Kind = window.MarkDeadLettering
	}
	v.add(op)
}
