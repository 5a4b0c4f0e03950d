package queue

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// levelWeightBits gives a level four times the deliveries of the one below.
	levelWeightBits = 2

	// searchMax is how long the first member waits at most until the higher levels have been read
	// up to their first records. After that the lower ones are delivered meanwhile.
	searchMax = time.Second

	// A window grows for the jobs that a per-key limit holds back, so that they do not block other
	// keys. Each needs its own slot, one for the finished jobs after it, and room for the finished
	// jobs that collect between compactions.
	slotsPerWaitingJob = 3

	// roomForOtherGroups is the number of a partition's slots that such growth leaves free.
	roomForOtherGroups = core.QueueWindowMax
)

// level is a group's way through the records of one priority in a partition. Each has a window of
// its own over the same log, and settles the records of the others as it passes them, so that an
// urgent record is reached however long the backlog before it is. Most groups have one level.
type level struct {
	queue  *queueGroup
	number uint8
	window *window.Window // the table's
	gone   bool           // the table has that no more

	scanner     *scanner          // nil while keys and priorities do not matter
	deadLetters *deadLetterWriter // nil while nothing was dying
	trimmed     core.Offset       // an op that settles what is below is under way
	served      int64             // records, in this round of the levels
	expiredRun  int               // records that have just expired in a row

	expiries jobExpiries
}

// loadLevels follows the windows that the table has for the group.
func (q *queueGroup) loadLevels() {
	windows := q.partition.Cursors.Table.Windows(q.name)
	for _, v := range q.levels[min(len(windows), len(q.levels)):] {
		v.scanner, v.gone = nil, true
	}
	q.levels = q.levels[:min(len(windows), len(q.levels))]
	for i := len(q.levels); i < len(windows); i++ {
		q.levels = append(q.levels, &level{queue: q, number: uint8(i), window: windows[i]})
	}
	q.addingLevels = false
	q.loadBreaker()
	q.rescan()
	q.beginSearch()
}

// lacksLevels says that nothing may be claimed until more levels are stored: they take their
// records from where the others have come to.
func (q *queueGroup) lacksLevels() bool {
	return q.addingLevels || len(q.levels) < q.config().Priorities
}

// addLevels has the levels stored that the topic has more than the group.
func (q *queueGroup) addLevels() {
	if q.addingLevels {
		return
	}
	q.addingLevels = true
	var since int64
	for _, v := range q.levels {
		since = max(since, v.window.High())
	}
	for i := len(q.levels); i < q.config().Priorities; i++ {
		q.ops = append(q.ops, window.Op{Kind: window.AddLevel, Level: uint8(i), Base: since,
			Next: since, Identity: q.partition.queueIdentity(q.name) + uint64(i)})
	}
	q.list()
}

func (q *queueGroup) beginSearch() {
	if q.searchUntil = 0; len(q.levels) > 1 {
		q.searchUntil = q.shard().Now + int64(searchMax)
	}
}

// searching says that deliveries wait, because there may be urgent records that are not found yet.
func (q *queueGroup) searching() bool {
	if q.searchUntil != 0 && q.shard().Now < q.searchUntil {
		for _, v := range q.levels[1:] {
			if w := v.window; w.Ready()+w.Leased()+w.Delayed()+w.KeyWaiting() == 0 &&
				w.Unread() < int64(q.partition.HighWatermark()) {
				return true
			}
		}
	}
	q.searchUntil = 0
	return false
}

// nextLevel is the level that the share's next delivery is from, and how many records it may have
// before another one has its turn; nil when none has anything. It is a weighted round robin in
// which the highest level goes first.
func (s *leaseShare) nextLevel(attemptsBelow int) (next *level, records int64) {
	levels := s.queue.levels
	if len(levels) == 1 {
		return levels[0], math.MaxInt64
	}
	var highest *level
	competing := 0
	for _, v := range levels {
		if s.claimableAt(v) && (attemptsBelow == 0 || v.leastAttempts() < attemptsBelow) {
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

// unclaimed says that records were claimed and are not delivered: they count neither for the
// level's turn nor for the group's rate.
func (v *level) unclaimed(records int) {
	v.served = max(0, v.served-int64(records))
	if t := v.queue.permits; t != nil {
		t.next.Unused += records
	}
}

// quantum is how many records the level has in a round.
func (v *level) quantum() int64 { return queueShareMin << (levelWeightBits * v.number) }

// claimLimits is what a delivery of so many records may take at most.
func (v *level) claimLimits(records int64) window.ClaimLimits {
	q, p := v.queue, v.queue.partition
	room, grow := q.config().WindowMax, p.Cursors.Table.QueueRoom()
	if waiting := v.window.KeyWaiting(); waiting > 0 && q.settings.LimitsKeys() {
		room = max(room, min(room+slotsPerWaitingJob*waiting, core.QueueWindowMax,
			v.window.Records()+grow-roomForOtherGroups))
	}
	if grow < room-v.window.Records() {
		room = v.window.Records() + max(0, grow)
	}
	return window.ClaimLimits{Records: int(min(records, queueGrantRecordsMax)),
		End: int64(p.HighWatermark()), WindowMax: room, AttemptsMax: q.attemptsMax(),
		Now: p.shard.Now}
}

// available is how many records could be leased now.
func (v *level) available() int64 {
	ready := int64(v.window.Ready())
	if v.scanner != nil {
		return ready
	}
	return ready + v.fresh()
}

// fresh is how many records behind the window it has room for.
func (v *level) fresh() int64 {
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
	v.queue.ops = window.Add(v.queue.ops, op)
	v.queue.list()
}

// giveUpAll ends records that nobody shall get any more; they are marked.
func (v *level) giveUpAll(spent []window.Range, reason window.Reason) {
	for _, r := range spent {
		for from := r.Base; from < r.Next; {
			end, attempts := v.window.Alike(from, r.Next)
			v.giveUp(from, end, attempts, reason, "")
			from = end
		}
	}
}

// giveUp ends records whose time has come: on the way to the dead-letter topic, or here. How often
// they were delivered goes along where it is not on disk yet.
func (v *level) giveUp(base, next int64, attempts uint16, reason window.Reason, text string) {
	if v.queue.config().Attempts == core.QueueAttemptsRelaxed {
		v.add(window.Op{Kind: window.Lease, Base: base, Next: next, Attempts: attempts})
	}
	op := window.Op{Kind: window.MarkDead, Base: base, Next: next, Reason: reason, Text: text}
	if v.queue.config().DeadLetterTopic != "" {
		op.Kind = window.MarkDying
	}
	v.add(op)
}
