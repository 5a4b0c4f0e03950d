package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/group/cursor"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// CursorWritesMax bounds the commits of one partition that wait for their frame or its sync.
	CursorWritesMax = 4096

	// CursorFrameBytesMax bounds one cursor frame; what is more goes into the next turn's.
	CursorFrameBytesMax = core.GatherFrameBytesMax / 2
)

// Cursors is what a partition keeps for the groups that read it. A partition that no group
// reads has none.
//
// Invariants: table holds exactly the entries of the frames that have reached the level that
// they were appended with; waiting are the frames behind them, in log order; gathered is in
// no frame yet.
type Cursors struct {
	*port.Partition
	Groups *Shard
	// Queues are the queue groups among them; nil while there was none.
	Queues QueueGroups

	Table       cursor.Table
	gathered    []*CursorWrite
	Waiting     core.Queue[cursorFrame]
	Writes      int  // gathered, and in the frames that wait
	queueFrames int  // of those waiting, with entries of queue groups
	Growth      int  // by how much they may make the table's snapshot grow, bytes
	Windows     int  // and that of the windows
	listed      bool // in Shard.cursorDirty
	known       bool // in Shard.cursorPartitions
	marks       LagMarks
}

// NewCursors begins to keep something for the groups that read a partition.
func (m *Shard) NewCursors(of *port.Partition) *Cursors {
	return &Cursors{Partition: of, Groups: m}
}

// cursorFrame is one frame on its way to the disk.
type cursorFrame struct {
	index  core.Index
	sync   bool // its entries take effect when they are durable, else when they are written
	writes []*CursorWrite
	queues QueueTurns // behind the writes; nil when there are none
}

// CursorWrite is one entry with who waits for it.
type CursorWrite struct {
	Entry   cursor.Entry
	Growth  int // of the table's snapshot, at most
	Windows int // of that of the windows
	Waiter  waiter
}

// waiter is told what became of an entry.
type waiter interface {
	// Written says that it took effect, or was stale.
	Written(*CursorWrite, cursor.Outcome)
	// Failed says that it did not reach the disk.
	Failed(*CursorWrite, *proto.Error)
}

// QueueGroups are the queue groups of a partition. What they lease and settle goes into the frames
// of what others commit, so that one sync is enough for all.
type QueueGroups interface {
	// FrameEntries appends entries to a frame's payload, as many as it has room for.
	FrameEntries(payload []byte) []byte
	// FrameAppended says that the log has taken them, and returns who waits for that to be durable;
	// nil when there were none.
	FrameAppended() QueueTurns
	// FramesWanted says whether there are more.
	FramesWanted() bool
	// Changed goes on after an entry about a group that is none of its own frames.
	Changed(*cursor.Entry)
	// Fail ends everything that is in no frame yet.
	Fail(*proto.Error)
	// counts tells how a group stands; false when it is no queue group.
	Stands(group string) (GroupQueue, bool)
}

// QueueTurns are what one frame says of queue groups.
type QueueTurns interface {
	Stored()
	Lost(*proto.Error)
	Apply(*cursor.Table)
}

// cursorRequest is a client's.
type cursorRequest struct {
	CursorWrite
	port.RequestTimeout
	cursors *Cursors
}

// Receive takes one item about a group's progress.
func (cs *Cursors) Receive(r *mail.Request) {
	m := cs.Groups
	c := r.Body.(*mail.Cursor)
	e := cursor.Entry{Group: c.Group, Epoch: c.Owner, Offset: c.Offset, LastEpoch: c.LastEpoch,
		Time: m.StampMillis(), Metadata: c.Metadata}
	switch c.Op {
	case mail.CursorAsk:
		cs.answer(r, c.Group, nil)
		return
	case mail.CursorOwn:
		e.Kind = cursor.Own
	case mail.CursorCommit:
		e.Kind = cursor.Commit
	case mail.CursorSeek:
		e.Kind = cursor.Seek
	}
	if e.Kind != cursor.Own && (core.Offset(c.Offset) < cs.Replica.LogStartOffset() ||
		core.Offset(c.Offset) > cs.HighWatermark()) {
		m.Refuse(r, cs.OutOfRange(core.Offset(c.Offset)))
		return
	}
	known, _ := cs.Table.Get(c.Group)
	if cs.Table.Window(c.Group) != nil && e.Kind != cursor.Seek {
		m.Refuse(r,
			proto.CodeGroupKindMismatch.Errorf("group %s is a queue group, which acks jobs instead of committing offsets; nothing was changed",
				core.Quote(c.Group)))
		return
	}
	stale := known.Owner > c.Owner
	switch e.Kind {
	case cursor.Seek:
		stale = known.Owner >= c.Owner
	case cursor.Commit:
		stale = known.Owner != c.Owner
	}
	if stale { // so it is told at once; the entry would do nothing
		m.Refuse(r, StaleOwner(c.Group, cs.Partition, c.Owner, known.Owner))
		return
	}
	if e.Kind == cursor.Own && known.Owner == c.Owner {
		// a repetition: what makes an owner takes effect when it is durable
		cs.answerOwned(r, c.Group)
		return
	}
	if e.Kind == cursor.Commit && known.Passed(&e) &&
		(cs.Topic.Config.Durability != core.DurabilitySync || cs.Table.AllDurable()) {
		m.Counts.Commits++
		// a repetition too; of a topic that was raised to sync it still waits for the disk
		cs.answer(r, c.Group, nil)
		return
	}
	if cs.Writes >= CursorWritesMax || e.Kind != cursor.Commit && m.claims.Len() >= claimsMax {
		m.Refuse(r, ErrOverloadedCursor)
		return
	}
	w := &cursorRequest{CursorWrite: CursorWrite{Entry: e, Growth: cs.Table.Growth(&e)},
		cursors: cs}
	if held := cs.Table.Bytes() + cs.Growth; w.Growth > 0 && held+w.Growth > core.CursorBytesMax {
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s stores offsets for %d groups in %d bytes, and the limit is %d bytes: delete unused groups, or commit less metadata",
			cs.Number, cs.Topic.Name, cs.Table.Groups(), held, core.CursorBytesMax)
		err.Limit = core.CursorBytesMax
		m.Refuse(r, err)
		return
	}
	w.Waiter = w
	m.Await(&w.RequestTimeout, r)
	cs.Write(&w.CursorWrite)
}

func StaleOwner(group string, p *port.Partition, epoch, owner int64) *proto.Error {
	if owner < epoch {
		return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: epoch %d does not own the partition, so nothing was changed; claim it with FETCH_OFFSETS first (if you already did, the group has since been deleted)",
			core.Quote(group), p.Number, p.Topic.Name, epoch)
	}
	return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: the partition was reassigned (epoch %d was replaced by epoch %d); nothing was changed",
		core.Quote(group), p.Number, p.Topic.Name, epoch, owner)
}

// Write puts an entry into the turn's frame.
func (cs *Cursors) Write(w *CursorWrite) {
	cs.gathered = append(cs.gathered, w)
	cs.Writes++
	cs.Growth += w.Growth
	cs.Windows += w.Windows
	cs.ListDirty()
}

// ListDirty has the partition write a frame in this turn.
func (cs *Cursors) ListDirty() {
	if !cs.listed {
		cs.listed = true
		cs.Groups.cursorDirty = append(cs.Groups.cursorDirty, cs)
	}
	cs.List()
}

// writeDone takes an entry off the books; it takes effect, or never will.
func (cs *Cursors) writeDone(w *CursorWrite) {
	cs.Writes--
	cs.Growth -= w.Growth
	cs.Windows -= w.Windows
}

// List puts the partition among those that groups read.
func (cs *Cursors) List() {
	if !cs.known {
		cs.known = true
		cs.Groups.cursorPartitions = append(cs.Groups.cursorPartitions, cs)
	}
}

// FlushCursors appends the turn's entries, one frame for each partition.
func (m *Shard) FlushCursors() {
	kept := m.cursorDirty[:0]
	for _, cs := range m.cursorDirty {
		if cs.Gone || cs.flush() {
			cs.listed = false
			continue
		}
		kept = append(kept, cs)
	}
	clear(m.cursorDirty[len(kept):])
	m.cursorDirty = kept
}

// flush returns whether nothing is left to append.
func (cs *Cursors) flush() bool {
	m := cs.Groups
	f := cursorFrame{sync: cs.Topic.Config.Durability == core.DurabilitySync}
	payload := cursor.AppendHead(m.cursorPayload[:0])
	n, queues := 0, false
	for ; n < len(cs.gathered) && len(payload) < CursorFrameBytesMax; n++ {
		e := &cs.gathered[n].Entry
		payload = e.Append(payload)
		// Who takes over reads when it is answered, so that must hold after a power cut too.
		f.sync = f.sync || e.Kind != cursor.Commit
	}
	// The journal has one sync under way at a time. What comes meanwhile is on time for the next
	// one when it is written after it, and takes one frame instead of one each turn.
	if n == len(cs.gathered) && (n > 0 || cs.queueFrames == 0) {
		before := len(payload)
		if cs.Queues != nil {
			payload = cs.Queues.FrameEntries(payload)
		}
		queues = len(payload) > before
		f.sync = f.sync || queues // what is leased and settled holds after a power cut
	}
	if m.cursorPayload = payload; n == 0 && !queues {
		return !cs.wanted()
	}
	level := core.DurabilityBatch
	if f.sync {
		level = core.DurabilitySync
	}
	index, err := cs.Replica.AppendControl(payload, level)
	if err != nil {
		if errors.Is(err, segment.ErrStoreStopping) || errors.Is(err, segment.ErrLogDropped) {
			cs.Fail(port.StorageError(err))
			return true
		}
		return false // there is no room in this turn; the writes have their time-outs
	}
	f.index = index
	f.writes = append(f.writes, cs.gathered[:n]...)
	cs.gathered = core.ShrinkSlice(slices.Delete(cs.gathered, 0, n))
	if queues {
		f.queues = cs.Queues.FrameAppended()
		cs.queueFrames++
	}
	cs.Waiting.Push(f)
	m.Counts.CursorFrames++
	return !cs.wanted()
}

// wanted says whether there is more for another frame.
func (cs *Cursors) wanted() bool {
	return len(cs.gathered) > 0 || cs.Queues != nil && cs.Queues.FramesWanted()
}

// Advance lets entries take effect that have reached their level, and answers.
func (cs *Cursors) Advance() {
	durable, written := cs.Replica.CommittedIndex(core.DurabilitySync),
		cs.Replica.CommittedIndex(core.DurabilityBatch)
	cs.Table.Durable(durable)
	for cs.Waiting.Len() > 0 {
		f := cs.Waiting.Front()
		if f.sync && f.index > durable || f.index > written {
			return
		}
		for _, w := range f.writes {
			cs.writeDone(w)
			outcome := cs.Table.Apply(f.index, &w.Entry, f.index > durable)
			if outcome == cursor.Done && w.Entry.Kind != cursor.Commit {
				if w.Entry.Kind != cursor.Own && cs.Queues != nil {
					cs.Queues.Changed(&w.Entry)
				}
				if w.Entry.Kind != cursor.Forget {
					cs.Groups.claimed(&w.Entry)
				}
			}
			w.Waiter.Written(w, outcome)
		}
		turns := f.queues
		if cs.Waiting.Pop(); turns != nil {
			cs.queueFrames--
		}
		if turns != nil {
			turns.Stored()
		}
	}
}

// Written answers a client.
func (c *cursorRequest) Written(w *CursorWrite, outcome cursor.Outcome) {
	if !c.Stop() {
		return
	}
	cs, r := c.cursors, &c.Request
	switch {
	case outcome == cursor.Stale:
		now, _ := cs.Table.Get(w.Entry.Group)
		cs.Groups.Refuse(r, StaleOwner(w.Entry.Group, cs.Partition, w.Entry.Epoch, now.Owner))
	case w.Entry.Kind == cursor.Own:
		cs.answerOwned(r, w.Entry.Group)
	default:
		cs.Groups.Counts.Commits++
		cs.answer(r, w.Entry.Group, nil)
	}
}

// Failed answers a client whose entry is lost.
func (c *cursorRequest) Failed(_ *CursorWrite, err *proto.Error) {
	if c.Stop() {
		c.cursors.Groups.Refuse(&c.Request, err)
	}
}

// answerOwned answers a take-over; a committed offset that the log no longer holds is told.
func (cs *Cursors) answerOwned(r *mail.Request, group string) {
	s, _ := cs.Table.Get(group)
	var err *proto.Error
	if at := core.Offset(s.Offset); at >= 0 &&
		(at < cs.Replica.LogStartOffset() || at > cs.HighWatermark()) {
		err = cs.OutOfRange(at)
	}
	cs.answer(r, group, err)
}

func (cs *Cursors) answer(r *mail.Request, group string, err *proto.Error) {
	m := cs.Groups
	state := cs.state(group)
	state.Err = err
	m.Answer = mail.Answer{
		Kind: mail.AnswerCursor, Conn: r.Conn, ID: r.ID, Partition: cs.ID,
		LeaderEpoch: cs.LeaderEpoch(), Offset: core.Offset(state.Offset), Timestamp: -1,
		LogStartOffset: state.LogStartOffset, HighWatermark: state.HighWatermark,
		LogEndOffset: cs.Replica.LogEndOffset(), Received: r.Received, Body: &state,
	}
	m.Send(r.Reactor)
}

func (cs *Cursors) state(group string) mail.CursorState {
	s, _ := cs.Table.Get(group)
	at := s.Time
	if s.Offset < 0 {
		at = -1
	}
	return mail.CursorState{
		Topic: cs.Topic.ID, Number: cs.Number, Owner: s.Owner, Offset: s.Offset,
		LastEpoch: s.LastEpoch, Metadata: s.Metadata, Time: at,
		LogStartOffset: cs.Replica.LogStartOffset(), HighWatermark: cs.HighWatermark(),
	}
}

// Committed answers what a group has committed to all partitions of this shard.
func (m *Shard) Committed(r *mail.Request) {
	if m.Stopping {
		m.Refuse(r, port.ErrShuttingDown)
		return
	}
	group := r.Body.(string)
	var found []mail.CursorState
	for _, cs := range m.cursorPartitions {
		if _, ok := cs.Table.Get(group); ok && !cs.Gone {
			found = append(found, cs.state(group))
		}
	}
	slices.SortFunc(found, func(a, b mail.CursorState) int {
		if c := slices.Compare(a.Topic[:], b.Topic[:]); c != 0 {
			return c
		}
		return cmp.Compare(a.Number, b.Number)
	})
	m.Answer = mail.Answer{Kind: mail.AnswerCursors, Conn: r.Conn, ID: r.ID, LeaderEpoch: -1,
		Offset: -1, Timestamp: -1, Received: r.Received, Body: found}
	m.Send(r.Reactor)
}

// RollBack takes back what was lost with the log's tail.
func (cs *Cursors) RollBack(err *proto.Error) {
	last := cs.Replica.LastIndex()
	cs.Table.Rollback(last)
	for n := cs.Waiting.Len(); n > 0; n-- {
		f := cs.Waiting.Pop()
		if f.index <= last {
			cs.Waiting.Push(f)
			continue
		}
		cs.failFrame(&f, err)
	}
	cs.failQueues(err) // some of it may be about records that are lost
}

// Fail ends everything that waits.
func (cs *Cursors) Fail(err *proto.Error) {
	for cs.Waiting.Len() > 0 {
		f := cs.Waiting.Pop()
		cs.failFrame(&f, err)
	}
	cs.failQueues(err)
	gathered := cs.gathered
	cs.gathered = nil
	cs.failWrites(gathered, err)
}

func (cs *Cursors) failQueues(err *proto.Error) {
	if cs.Queues != nil {
		cs.Queues.Fail(err)
	}
}

func (cs *Cursors) failFrame(f *cursorFrame, err *proto.Error) {
	cs.failWrites(f.writes, err)
	if f.queues != nil {
		cs.queueFrames--
		f.queues.Lost(err)
	}
}

func (cs *Cursors) failWrites(writes []*CursorWrite, err *proto.Error) {
	for _, w := range writes {
		cs.writeDone(w)
		w.Waiter.Failed(w, err)
	}
}

// Replay learns from a frame what Advance would have.
func (cs *Cursors) Replay(h *format.FrameHeader, payload []byte) error {
	return cursor.Parse(payload, func(e *cursor.Entry) error {
		if cs.Table.Apply(h.Index, e, false) == cursor.Unreadable {
			return fmt.Errorf("stored offsets (%d bytes): this build cannot read a queue group's entry",
				len(payload))
		}
		return nil
	})
}

// Snapshot is the table at the log's end: what took effect, and what is in the log
// behind it.
func (cs *Cursors) Snapshot() *cursor.Table {
	if cs.Waiting.Len() == 0 {
		return &cs.Table
	}
	at := cs.Table.Clone()
	for i := range cs.Waiting.Len() {
		f := cs.Waiting.At(i)
		for _, w := range f.writes {
			at.Apply(f.index, &w.Entry, false)
		}
		if f.queues != nil {
			f.queues.Apply(at)
		}
	}
	return at
}

// newer says whether the group has, or is about to have, an owner above an epoch.
func (cs *Cursors) newer(group string, epoch int64) bool {
	if s, _ := cs.Table.Get(group); s.Owner > epoch || cs.Table.Begun(group) > epoch {
		return true
	}
	above := func(w *CursorWrite) bool {
		e := &w.Entry
		return (e.Kind == cursor.Own || e.Kind == cursor.Seek || e.Kind == cursor.Queue) &&
			e.Epoch > epoch && e.Group == group
	}
	for _, w := range cs.gathered {
		if above(w) {
			return true
		}
	}
	for i := range cs.Waiting.Len() {
		for _, w := range cs.Waiting.At(i).writes {
			if above(w) {
				return true
			}
		}
	}
	return false
}
