package intent

import (
	"container/list"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
)

// Host connects a State to the partition's other parts.
type Host interface {
	// IntentHolder returns the part that stores staged offsets and reserved jobs, or nil.
	IntentHolder() port.IntentHolder
	// MayLackEntries reports whether the state may lack the effect of entries that this replica has lost.
	MayLackEntries() bool
}

// State is the port.Part for a partition's transactions. It implements port.Intents and
// port.TransactionView.
//
// Invariants: byID and open hold the intents whose markers are not appended. runs and runCounts
// hold the runs among them. byProducer holds the newest run of each producer ID and epoch, which can
// have more than one only after a gap in the log. open and runs are in log order.
type State struct {
	*port.Partition
	shared    *Shard
	host      Host
	producers *producer.Table

	active        bool       // the log has had a transactional batch or a marker
	evicted       bool       // the partition has forgotten a transactional producer's sequence
	incomplete    bool       // the stored state that was restored may lack the effect of lost entries
	doubtfulUntil core.Index // the intents that start at or before this index are in doubt
	afterGap      core.Index // the entry after the last gap in the log; no batch extends an earlier run

	byID       map[core.IntentID]*intent
	byProducer map[core.Producer]*intent
	runCounts  map[core.ProducerID]int
	open, runs list.List // of *intent
	tail       logTail
	gaps       gapList
	slots      int // the most intents that the maps have held

	// These reflect only committed markers.
	aborted          aborted.Table
	stable, gapStart core.Offset // of the last marker

	// The remaining fields are used only while the partition serves.
	serving      bool
	servingSince int64 // monotonic
	// readLimits has an item for each uncommitted marker that ends a run: the first offset of the
	// oldest run that was open before it.
	readLimits core.Queue[core.Offset]
	catchUps   core.Queue[catchUp]  // ascending
	unwritten  core.Queue[*marker]  // markers that could not be appended yet
	requests   map[port.Caller]bool // the coordinators' requests that are not answered yet
	unsynced   []*waiter            // writes that need a marker to be fsynced by a quorum
	waiters    int                  // in all intents
	dirty      bool                 // in Shard.dirty
	batchCRC   uint32               // of the records in the batch that is being appended
}

// intent is an open intent.
type intent struct {
	port.Intent
	state          *State
	inOpen, inRuns *list.Element
	ending         bool // set only while a marker that names it is being built

	// These fields describe a run.
	first, next core.Offset // the start of its first batch, and the end of its last
	size        core.Offset // how many of those offsets its batches have
	firstCRC    uint32      // of the records in its first batch
	// committedEnd is the end of the committed records that start before this run. It is complete
	// once this is the oldest run.
	committedEnd core.Offset

	joining
}

// New returns the transaction state of an empty log.
func (m *Shard) New(of *port.Partition, producers *producer.Table, host Host) *State {
	s := &State{Partition: of, shared: m, host: host, producers: producers,
		doubtfulUntil: of.CorruptUntil, byID: map[core.IntentID]*intent{},
		byProducer: map[core.Producer]*intent{}, runCounts: map[core.ProducerID]int{}}
	s.aborted.Limit, producers.Runs = of.Shard.Options.AbortedRangesMax, s
	return s
}

// Activate must be called for a transactional batch at an offset, before the partition remembers its
// producer.
func (s *State) Activate(at core.Offset) {
	if !s.active {
		s.active, s.Transactions, s.tail = true, s, logTail{at, at}
		s.producers.ForgetTransactional()
	}
}

func (s *State) add(in *intent) {
	in.state, in.inOpen, s.byID[in.ID] = s, s.open.PushBack(in), in
	s.slots = max(s.slots, len(s.byID))
	if in.Kind == core.IntentRun {
		in.inRuns, s.byProducer[in.ID.Producer] = s.runs.PushBack(in), in
		s.runCounts[in.ID.Producer.ID]++
	}
	if s.serving {
		in.since, in.fresh = s.Shard.Now, true
		in.askAfter(joinInterval)
	}
}

// remove ends an intent whose marker has been appended or is being replayed.
func (s *State) remove(in *intent, commit bool) {
	delete(s.byID, in.ID)
	s.open.Remove(in.inOpen)
	if in.Kind != core.IntentRun {
		return
	}
	committedEnd := in.committedEnd
	if commit {
		committedEnd = max(committedEnd, in.next)
	} else {
		s.gaps.add(gap{in.first, in.next, in.size})
	}
	s.tail.committedEnd = max(s.tail.committedEnd, committedEnd)
	if e := in.inRuns.Next(); e != nil {
		later := e.Value.(*intent)
		later.committedEnd = max(later.committedEnd, committedEnd)
	}
	s.runs.Remove(in.inRuns)
	producer := in.ID.Producer
	if s.byProducer[producer] == in {
		delete(s.byProducer, producer)
	}
	if s.runCounts[producer.ID]--; s.runCounts[producer.ID] == 0 {
		delete(s.runCounts, producer.ID)
	}
}

// Admit returns an error if the partition cannot take another n intents now.
func (s *State) Admit(n int) *proto.Error {
	if len(s.byID)+n > core.IntentsPerPartitionMax {
		return errTooManyIntents
	}
	if s.waiters >= waitersMax {
		return errTooManyWaiters
	}
	if n > 0 {
		return s.reserve()
	}
	return nil
}

// Open records a staged offset or a set of reserved jobs. It ignores an intent that is already open.
func (s *State) Open(i port.Intent) {
	if s.byID[i.ID] == nil {
		s.add(&intent{Intent: i, first: -1})
	}
}

// Doubt puts the intents that start at or before an index in doubt, because the log may have lost
// their markers.
func (s *State) Doubt(until core.Index) { s.doubtfulUntil = max(s.doubtfulUntil, until) }

// Restored puts all open intents in doubt, because the log may have lost committed entries.
func (s *State) Restored(int64) {
	if e := s.open.Back(); e != nil {
		s.Doubt(e.Value.(*intent).ID.Index)
	}
}

func (in *intent) inDoubt() bool { return !in.fresh && in.ID.Index <= in.state.doubtfulUntil }

// mayHandOver reports whether this leader's log is corrupt, and a healthy replica may still take over.
func (s *State) mayHandOver() bool {
	return s.Shard.Now-s.servingSince < int64(port.HandoverWaitMax) && s.HasHealthyReplica()
}

// oldestRun returns the first offset of the oldest run whose marker is not appended.
func (s *State) oldestRun() core.Offset {
	if e := s.runs.Front(); e != nil {
		return e.Value.(*intent).first
	}
	return math.MaxInt64
}

// ReadLimit returns the first offset of the oldest run whose marker is not committed.
func (s *State) ReadLimit() core.Offset {
	if s.readLimits.Len() > 0 {
		return *s.readLimits.Front()
	}
	return s.oldestRun()
}

// GapStart returns the start of the gap that ends at stable. A gap is a range of offsets without
// committed records.
func (s *State) GapStart(stable core.Offset) core.Offset {
	if stable != s.stable {
		return stable
	}
	return min(stable, max(s.gapStart, s.Replica.LogStartOffset()))
}

// EditPoint makes a restore point look as if every open transaction had been aborted and its producer
// forgotten. Of the transaction state, it keeps only the gap at the log's end. After a restore, a group
// that has read every record would otherwise lag by the size of that gap.
func (s *State) EditPoint(committed port.Part, end core.Offset) {
	from := committed.(*State)
	if from.active {
		s.producers.ForgetTransactional()
	}
	holder := s.host.IntentHolder()
	for e := from.open.Front(); e != nil && holder != nil; e = e.Next() {
		if in := e.Value.(*intent); in.Kind != core.IntentRun {
			holder.EndIntent(in.ID, false)
		}
	}
	if from.stable == end && from.gapStart < end {
		s.Activate(end)
		s.stable, s.gapStart, s.tail.committedEnd = end, from.gapStart, from.gapStart
	}
}

// Aborted returns the most recent aborted ranges.
func (s *State) Aborted() *aborted.Table { return &s.aborted }

// OpenIntents returns the number of open intents, and for how many nanoseconds this leader has had
// the oldest one.
func (s *State) OpenIntents() (count int, oldestNanos int64) {
	if e := s.open.Front(); e != nil && s.serving {
		oldestNanos = s.Shard.Now - e.Value.(*intent).since
	}
	return len(s.byID), oldestNanos
}

// OldestTransaction returns the transactional ID of the oldest open run, or "" if no request to this
// leader has named it.
func (s *State) OldestTransaction() string {
	if e := s.runs.Front(); e != nil {
		return e.Value.(*intent).transactionalID
	}
	return ""
}

// apply makes a committed marker visible. The held argument lists the staged offsets and reserved
// jobs that it ends.
func (s *State) apply(m *format.Marker, reserved []core.IntentID) {
	for _, r := range m.Aborted {
		s.aborted.Add(r)
	}
	s.stable, s.gapStart = m.Stable, m.GapStart
	for _, id := range reserved {
		if holder := s.host.IntentHolder(); holder != nil {
			holder.EndIntent(id, m.Commit)
		}
	}
}

// Start repeats the join of every open intent.
func (s *State) Start() {
	if s.Unavailable != nil {
		return
	}
	s.serving, s.servingSince, s.requests = true, s.Shard.Now, map[port.Caller]bool{}
	for e := s.open.Front(); e != nil; e = e.Next() {
		in := e.Value.(*intent)
		in.since = s.Shard.Now
		in.ask()
	}
}

// Stop fails the writes that wait for a join, and the markers that are not in the log.
func (s *State) Stop(why *proto.Error) {
	s.serving, s.unsynced = false, nil
	for e := s.open.Front(); e != nil; e = e.Next() {
		e.Value.(*intent).close(why)
	}
	for s.unwritten.Len() > 0 {
		s.unwritten.Pop().Failed(why)
	}
}
