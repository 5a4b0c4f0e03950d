package progress

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// WritesMax limits a partition's commits that are waiting for a frame or an fsync.
	WritesMax = 4096

	// FrameBytesMax limits one state frame. The remainder goes into the next turn's frame.
	FrameBytesMax = core.GatherFrameBytesMax / 2
)

// Log is the port.Part that stores the progress of the groups that read a partition. A partition
// that no group reads has none.
//
// Invariants: Table holds exactly the entries of the frames that have reached their durability
// level; the commit queue holds the later frames; pending is not in a frame yet.
type Log struct {
	*port.Partition
	shard *Shard
	// Queues holds the queue groups. It is nil until there is one.
	Queues QueueGroups

	Table          offsetstate.Table
	pending        []*Write
	Writes         int        // entries that are pending or in flight
	Growth         int        // bytes that those writes may add to the table's snapshot
	WindowGrowth   int        // bytes that they may add to the windows' snapshot
	flushScheduled bool       // in Shard.dirty
	registered     bool       // in Shard.logs
	changedBy      core.Index // the last frame that changed Table
	marks          LagMarks
	serving        bool // false for the instance that only replays the log
	staging        staging
	starter        groupStarter
	marking        []*offsetstate.Entry // Mark entries outside transactions that are not in Table yet
	resets         map[string]int       // by group, the requests between reportReset and their result
}

// NewLog creates the progress log of a partition. The intents function returns the partition's
// transaction state, and creates it on first use.
func (m *Shard) NewLog(of *port.Partition, intents func() port.Intents) *Log {
	cs := &Log{Partition: of, shard: m, staging: staging{intents: intents}}
	cs.starter.log = cs
	return cs
}

// offsetFrame is a frame in the commit queue.
type offsetFrame struct {
	log    *Log
	index  core.Index
	writes []*Write
}

var offsetFrames = port.NewPool[offsetFrame]()

// Write is one entry and its waiter.
type Write struct {
	Entry        offsetstate.Entry
	Growth       int // maximum growth of the table's snapshot
	WindowGrowth int // maximum growth of the windows' snapshot
	Waiter       waiter
	deferrable   bool // its client is not waiting for it

	// Ops, if set, are the changes to job states that Entry.Queue encodes under Header.
	Ops    []window.Op
	Header window.Header
}

// waiter receives the outcome of an entry.
type waiter interface {
	// Written is called when the entry took effect or was stale.
	Written(*Write, offsetstate.Outcome)
	// Failed is called when the entry did not reach the disk.
	Failed(*Write, *proto.Error)
}

// WaiterFunc is a waiter for infrequent writes, which can afford a closure. The outcome is valid only if
// err is nil.
type WaiterFunc func(outcome offsetstate.Outcome, err *proto.Error)

// Written calls f with the outcome.
func (f WaiterFunc) Written(_ *Write, outcome offsetstate.Outcome) { f(outcome, nil) }

// Failed calls f with the error.
func (f WaiterFunc) Failed(_ *Write, err *proto.Error) { f(0, err) }

// QueueGroups observes the changes to a partition's queue groups that they did not write themselves.
type QueueGroups interface {
	// Changed is called after an entry has started, reset or deleted a group.
	Changed(*offsetstate.Entry)
	// HoldEnded is called after a marker has acknowledged or released an intent's jobs.
	HoldEnded(intent *offsetstate.Entry, commit bool)
	// Resume is called after Log.ChangeWaits may have become false.
	Resume(group string)
	// GroupStats returns a group's metrics, or false if it is not a queue group.
	GroupStats(group string) (QueueStats, bool)
	// HasWorkers reports whether a worker of the group leases from the partition.
	HasWorkers(group string) bool
}

// checkRoom returns an error if the table cannot grow by the given number of bytes for a group.
func (cs *Log) checkRoom(group string, growth int) *proto.Error {
	if growth <= 0 {
		return nil
	}
	held := cs.Table.Bytes() + cs.Growth
	if held+growth <= cs.Table.BytesMax() {
		return cs.reserve(group, growth)
	}
	err := proto.CodeGroupFull.Errorf("partition %d of topic %s stores offsets for %d groups in %d bytes, and the limit is %d bytes: delete unused groups, or commit less metadata",
		cs.Number, cs.Topic.Name, cs.Table.Groups(), held, cs.Table.BytesMax())
	err.Limit = uint64(cs.Table.BytesMax())
	return err
}

// Write puts an entry into the turn's frame.
func (cs *Log) Write(w *Write) {
	cs.pending = append(cs.pending, w)
	cs.shard.urgent = cs.shard.urgent || !w.deferrable || cs.Draining
	cs.Writes++
	cs.Growth += w.Growth
	cs.WindowGrowth += w.WindowGrowth
	if !cs.flushScheduled {
		cs.flushScheduled = true
		cs.shard.dirty = append(cs.shard.dirty, cs)
	}
	cs.Register()
	if kind := w.Entry.Kind; kind == offsetstate.Own || kind == offsetstate.Seek {
		cs.starter.groupAdded()
	}
}

// writeDone removes an applied or failed entry from the pending counts.
func (cs *Log) writeDone(w *Write) {
	cs.Writes--
	cs.Growth -= w.Growth
	cs.WindowGrowth -= w.WindowGrowth
}

// Register adds the partition to the shard's list of partitions that groups read.
func (cs *Log) Register() {
	if !cs.registered {
		cs.registered = true
		cs.shard.logs = append(cs.shard.logs, cs)
		cs.shard.expiry.start(cs.shard)
	}
}

// Flush appends the turn's entries, one frame for each partition.
func (m *Shard) Flush() {
	if m.deferFlush() {
		return
	}
	m.dirty = slices.DeleteFunc(m.dirty, func(cs *Log) bool {
		done := cs.Retired || cs.flush()
		cs.flushScheduled = !done
		return done
	})
	m.urgent = len(m.dirty) > 0
}

// FlushNow appends the waiting entries before the turn ends, so that they precede the next batch. It reports whether
// all of them are in the log.
func (cs *Log) FlushNow() bool { return cs.flush() }

// flush appends one frame, and reports whether nothing is left to append.
func (cs *Log) flush() bool {
	m := cs.shard
	sync := cs.Topic.Config.Durability == core.DurabilitySync
	payload := offsetstate.AppendHeader(m.payload[:0])
	n := 0
	for ; n < len(cs.pending); n++ {
		e := &cs.pending[n].Entry
		if n > 0 && len(payload)+len(e.Queue) >= FrameBytesMax {
			break
		}
		payload = e.Append(payload)
		// Ownership, leases and acks must survive a power loss.
		sync = sync || e.Kind != offsetstate.Commit || e.Staged()
	}
	if m.payload = payload; n == 0 {
		return true
	}
	level, commit := core.DurabilityBatch, port.CommitWritten
	if sync {
		level, commit = core.DurabilitySync, port.CommitDurable
	}
	index, err := cs.Replica.AppendControl(format.FrameState, payload, level)
	if err != nil {
		if errors.Is(err, segment.ErrStoreStopping) || errors.Is(err, segment.ErrLogDropped) {
			cs.Stop(port.StorageError(err))
			return true
		}
		return false // no room in this turn; the writes have their own timeouts
	}
	f := offsetFrames.Get(m.Shard)
	f.log, f.index = cs, index
	f.writes = append(f.writes, cs.pending[:n]...)
	cs.pending = core.ShrinkSlice(slices.Delete(cs.pending, 0, n))
	cs.Commits.Wait(index, commit, f)
	if cs.staging.pending > 0 {
		cs.openIntents(f)
	}
	m.Counts.OffsetFrames++
	return len(cs.pending) == 0
}

// Committed applies the frame's entries and notifies their waiters.
func (f *offsetFrame) Committed() {
	cs := f.log
	var waiting []string // the frame's groups that have waiting requests
	for _, w := range f.writes {
		cs.writeDone(w)
		if cs.staging.waiting > 0 && len(cs.staging.waits[w.Entry.Group]) > 0 {
			waiting = append(waiting, w.Entry.Group)
		}
		if w.Ops != nil {
			w.Waiter.Written(w, cs.Table.ApplyQueue(w.Entry.Group, w.Header, w.Ops))
			continue
		}
		outcome := cs.Table.Apply(&w.Entry)
		if outcome == offsetstate.Done {
			cs.changedBy = f.index
			if w.Entry.Kind == offsetstate.Commit {
				cs.reportCommit(w.Entry.Group)
			}
		}
		if outcome == offsetstate.Done && w.Entry.Kind != offsetstate.Commit && w.Entry.Group != "" && !w.Entry.Staged() {
			if w.Entry.Kind != offsetstate.Own && cs.Queues != nil {
				cs.Queues.Changed(&w.Entry)
			}
			if w.Entry.Kind != offsetstate.Delete {
				_, native := w.Waiter.(*offsetRequest)
				cs.shard.claimed(&w.Entry, cs.Topic.Name, native && w.Entry.Kind == offsetstate.Own)
			}
		}
		w.Waiter.Written(w, outcome)
	}
	slices.Sort(waiting)
	for _, group := range slices.Compact(waiting) {
		cs.wake(group)
	}
	f.release()
}

// Failed fails the waiters of the frame's entries.
func (f *offsetFrame) Failed(err *proto.Error) {
	f.log.failWrites(f.writes, err)
	f.release()
}

func (f *offsetFrame) release() {
	shard := f.log.Shard
	clear(f.writes)
	*f = offsetFrame{writes: core.ShrinkSmallSlice(f.writes[:0])}
	offsetFrames.Put(shard, f)
}

// Durable reports whether everything in Table would survive a power loss.
func (cs *Log) Durable() bool { return cs.changedBy <= cs.Replica.AppliedIndex() }

// Start makes the restored offsets visible to shard-wide queries.
func (cs *Log) Start() {
	if cs.serving = true; cs.Table.Groups() > 0 {
		cs.Register()
		cs.starter.check()
	}
}

// Stop fails the writes that are not in a frame yet.
func (cs *Log) Stop(why *proto.Error) {
	cs.starter.stop()
	cs.failWaits(why)
	gathered := cs.pending
	cs.pending = nil
	cs.failWrites(gathered, why)
	if m := cs.shard; cs.Retired && cs.registered {
		i := slices.Index(m.logs, cs)
		m.logs, cs.registered = slices.Delete(m.logs, i, i+1), false
		m.Lag.dropped(i)
	}
}

func (cs *Log) failWrites(writes []*Write, err *proto.Error) {
	for _, w := range writes {
		cs.writeDone(w)
		w.Waiter.Failed(w, err)
	}
}

// Replay applies a frame from the log, as Committed does.
func (cs *Log) Replay(h *format.FrameHeader, payload []byte) error {
	return cs.Table.Parse(payload, func(e *offsetstate.Entry) error {
		if e.Staged() {
			cs.openIntent(e, h.Term, h.Index)
		}
		if cs.Table.Apply(e) == offsetstate.Unreadable {
			return fmt.Errorf("stored offsets (%d bytes): this build cannot read a queue group's entry",
				len(payload))
		}
		return nil
	})
}

// AppendState appends the offsets.
func (cs *Log) AppendState(b []byte) []byte {
	if cs.Table.Empty() {
		return b
	}
	return cs.Table.AppendSnapshot(b)
}

// Restore loads the offsets.
func (cs *Log) Restore(state []byte) error { return cs.Table.Restore(state) }

// hasNewerOwner reports whether the group has, or is about to have, an owner with a higher epoch.
func (cs *Log) hasNewerOwner(group string, epoch int64) bool {
	if s, _ := cs.Table.Get(group); s.Owner > epoch || cs.Table.StartEpoch(group) > epoch {
		return true
	}
	if slices.ContainsFunc(cs.Table.Intents(group), func(in *offsetstate.Entry) bool { return in.Epoch > epoch }) {
		return true
	}
	return cs.writing(func(w *Write) bool {
		e := &w.Entry
		return (e.Kind == offsetstate.Own || e.Kind == offsetstate.Seek || e.Kind == offsetstate.Queue) && w.Ops == nil &&
			e.Epoch > epoch && e.Group == group
	})
}

// writing reports whether an entry that has not taken effect yet matches.
func (cs *Log) writing(matches func(*Write) bool) bool {
	for waiter := range cs.Commits.All {
		if f, ok := waiter.(*offsetFrame); ok && slices.ContainsFunc(f.writes, matches) {
			return true
		}
	}
	return slices.ContainsFunc(cs.pending, matches)
}
