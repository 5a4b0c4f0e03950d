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
	// CursorWritesMax limits a partition's commits that are waiting for a frame or an fsync.
	CursorWritesMax = 4096

	// CursorFrameBytesMax limits one state frame. The remainder goes into the next turn's frame.
	CursorFrameBytesMax = core.GatherFrameBytesMax / 2
)

// Cursors is the port.Part for the groups that read a partition. A partition that no group reads
// has none.
//
// Invariants: Table holds exactly the entries of the frames that have reached their durability
// level; the commit queue holds the later frames; pending is not in a frame yet.
type Cursors struct {
	*port.Partition
	Groups *Shard
	// Queues holds the queue groups. It is nil until there is one.
	Queues QueueGroups

	Table          cursor.Table
	pending        []*CursorWrite
	Writes         int        // entries that are pending or in flight
	queueFrames    int        // frames in flight that have queue group entries
	Growth         int        // bytes that those writes may add to the table's snapshot
	WindowGrowth   int        // bytes that they may add to the windows' snapshot
	flushScheduled bool       // in Shard.cursorDirty
	registered     bool       // in Shard.cursorPartitions
	changedBy      core.Index // the last frame that changed Table
	marks          LagMarks
	serving        bool // false for the instance that only replays the log
	staging        staging
}

// NewCursors creates the group state of a partition. The intents function returns the partition's
// transaction state, and creates it on first use.
func (m *Shard) NewCursors(of *port.Partition, intents func() port.Intents) *Cursors {
	return &Cursors{Partition: of, Groups: m, staging: staging{intents: intents}}
}

// cursorFrame is a frame in the commit queue.
type cursorFrame struct {
	cursors *Cursors
	index   core.Index
	writes  []*CursorWrite
	queues  QueueBatch // entries after the writes; nil if there are none
}

var cursorFrames = port.NewPool[cursorFrame]()

// CursorWrite is one entry and its waiter.
type CursorWrite struct {
	Entry        cursor.Entry
	Growth       int // maximum growth of the table's snapshot
	WindowGrowth int // maximum growth of the windows' snapshot
	Waiter       waiter
}

// waiter receives the outcome of an entry.
type waiter interface {
	// Written is called when the entry took effect or was stale.
	Written(*CursorWrite, cursor.Outcome)
	// Failed is called when the entry did not reach the disk.
	Failed(*CursorWrite, *proto.Error)
}

// QueueGroups are the queue groups of a partition. Their leases and acks share frames with offset
// commits, so one fsync covers all.
type QueueGroups interface {
	// FrameEntries appends entries to a frame's payload, as many as it has room for.
	FrameEntries(payload []byte) []byte
	// FrameAppended is called once the log has accepted those entries. It returns their waiters, or
	// nil if there were none.
	FrameAppended() QueueBatch
	// HasPendingEntries reports whether more entries are pending.
	HasPendingEntries() bool
	// Changed is called after an entry from another source, such as a seek, changed a group.
	Changed(*cursor.Entry)
	// HoldEnded is called after a marker has acknowledged or released an intent's jobs.
	HoldEnded(intent *cursor.Entry, commit bool)
	// Fail fails everything that is not in a frame yet.
	Fail(*proto.Error)
	// GroupStats returns a group's metrics, or false if it is not a queue group.
	GroupStats(group string) (QueueStats, bool)
}

// QueueBatch holds the queue group changes that are stored together in one log entry.
type QueueBatch interface {
	Committed()
	Failed(*proto.Error)
}

// cursorRequest is a CursorWrite for a client request.
type cursorRequest struct {
	CursorWrite
	port.RequestTimeout
	cursors *Cursors
}

// Receive handles one request about a group's offset.
func (cs *Cursors) Receive(request mail.Request) {
	m, r := cs.Groups, &request
	c := r.Body.(*mail.Cursor)
	e := cursor.Entry{Group: c.Group, Epoch: c.Owner, Offset: c.Offset, LastEpoch: c.LastEpoch,
		Time: m.StampMillis(), Metadata: c.Metadata}
	switch c.Op {
	case mail.CursorRead:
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
	if known.RepeatsSeek(&e) {
		// This is a retry. The table has only durable seeks, so respond now.
		cs.answer(r, c.Group, nil)
		return
	}
	stale := known.Owner > c.Owner
	switch e.Kind {
	case cursor.Seek:
		stale = known.Owner >= c.Owner
	case cursor.Commit:
		stale = known.Owner != c.Owner
	}
	if stale { // reject it now, since the entry would have no effect
		m.Refuse(r, StaleOwner(c.Group, cs.Partition, c.Owner, known.Owner))
		return
	}
	if c.Transaction != nil {
		cs.stageCommit(*r, e)
		return
	}
	if e.Kind == cursor.Own && cs.hasStagedOffset(c.Group) {
		cs.delayTakeover(*r, c.Owner > known.Owner)
		return
	}
	if e.Kind == cursor.Own && known.Owner == c.Owner {
		// This is a retry. Ownership takes effect only when durable, so respond now.
		cs.answerOwned(r, c.Group)
		return
	}
	if e.Kind == cursor.Commit && known.Covers(&e) &&
		(cs.Topic.Config.Durability != core.DurabilitySync || cs.Durable()) {
		m.Counts.Commits++
		// This commit is already stored, so it is a retry too. The condition checks Durable because
		// the earlier commit may not be fsynced yet if the topic's durability was just raised to
		// sync.
		cs.answer(r, c.Group, nil)
		return
	}
	if cs.Writes >= CursorWritesMax || e.Kind != cursor.Commit && m.claims.Len() >= claimsMax {
		m.Refuse(r, ErrOverloadedCursor)
		return
	}
	w := &cursorRequest{CursorWrite: CursorWrite{Entry: e, Growth: cs.Table.Growth(&e)},
		cursors: cs}
	if err := cs.checkRoom(w.Growth); err != nil {
		m.Refuse(r, err)
		return
	}
	w.Waiter = w
	m.StartTimeout(&w.RequestTimeout, r)
	cs.Write(&w.CursorWrite)
}

// checkRoom returns an error if the table cannot grow by the given number of bytes.
func (cs *Cursors) checkRoom(growth int) *proto.Error {
	held := cs.Table.Bytes() + cs.Growth
	if growth <= 0 || held+growth <= core.CursorBytesMax {
		return nil
	}
	err := proto.CodeGroupFull.Errorf("partition %d of topic %s stores offsets for %d groups in %d bytes, and the limit is %d bytes: delete unused groups, or commit less metadata",
		cs.Number, cs.Topic.Name, cs.Table.Groups(), held, core.CursorBytesMax)
	err.Limit = core.CursorBytesMax
	return err
}

func StaleOwner(group string, p *port.Partition, epoch, owner int64) *proto.Error {
	if owner < epoch {
		return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: the partition has not been claimed with owner epoch %d, so nothing was changed. Claim the partition with FETCH_OFFSETS first; if you already did, the group has since been deleted",
			core.Quote(group), p.Number, p.Topic.Name, epoch)
	}
	return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: the partition was reassigned (epoch %d was replaced by epoch %d); nothing was changed",
		core.Quote(group), p.Number, p.Topic.Name, epoch, owner)
}

// Write puts an entry into the turn's frame.
func (cs *Cursors) Write(w *CursorWrite) {
	cs.pending = append(cs.pending, w)
	cs.Writes++
	cs.Growth += w.Growth
	cs.WindowGrowth += w.WindowGrowth
	cs.ScheduleFlush()
}

// ScheduleFlush schedules the partition to write a frame in this turn.
func (cs *Cursors) ScheduleFlush() {
	if !cs.flushScheduled {
		cs.flushScheduled = true
		cs.Groups.cursorDirty = append(cs.Groups.cursorDirty, cs)
	}
	cs.Register()
}

// writeDone removes an applied or failed entry from the pending counts.
func (cs *Cursors) writeDone(w *CursorWrite) {
	cs.Writes--
	cs.Growth -= w.Growth
	cs.WindowGrowth -= w.WindowGrowth
}

// Register adds the partition to the shard's list of partitions that groups read.
func (cs *Cursors) Register() {
	if !cs.registered {
		cs.registered = true
		cs.Groups.cursorPartitions = append(cs.Groups.cursorPartitions, cs)
	}
}

// FlushCursors appends the turn's entries, one frame for each partition.
func (m *Shard) FlushCursors() {
	kept := m.cursorDirty[:0]
	for _, cs := range m.cursorDirty {
		if cs.Retired || cs.flush() {
			cs.flushScheduled = false
			continue
		}
		kept = append(kept, cs)
	}
	clear(m.cursorDirty[len(kept):])
	m.cursorDirty = kept
}

// flush appends one frame, and reports whether nothing is left to append.
func (cs *Cursors) flush() bool {
	m := cs.Groups
	sync := cs.Topic.Config.Durability == core.DurabilitySync
	payload := cursor.AppendHeader(m.cursorPayload[:0])
	n, queues := 0, false
	for ; n < len(cs.pending) && len(payload) < CursorFrameBytesMax; n++ {
		e := &cs.pending[n].Entry
		payload = e.Append(payload)
		// A new owner starts reading after the response, so ownership must survive a power loss.
		sync = sync || e.Kind != cursor.Commit || e.Staged()
	}
	// The journal runs one fsync at a time. Queue group changes that arrive during an fsync are
	// held back until it ends. They still make the next fsync, and share one log entry instead of
	// needing one per turn.
	if n == len(cs.pending) && (n > 0 || cs.queueFrames == 0) {
		before := len(payload)
		if cs.Queues != nil {
			payload = cs.Queues.FrameEntries(payload)
		}
		queues = len(payload) > before
		sync = sync || queues // leases and acks must survive a power loss
	}
	if m.cursorPayload = payload; n == 0 && !queues {
		return !cs.hasPending()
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
	f := cursorFrames.Get(m.Shard)
	f.cursors, f.index = cs, index
	f.writes = append(f.writes, cs.pending[:n]...)
	cs.pending = core.ShrinkSlice(slices.Delete(cs.pending, 0, n))
	if queues {
		f.queues = cs.Queues.FrameAppended()
		cs.queueFrames++
	}
	cs.Commits.Wait(index, commit, f)
	if cs.staging.pending > 0 {
		cs.openIntents(f)
	}
	m.Counts.CursorFrames++
	return !cs.hasPending()
}

// hasPending reports whether entries are pending for another frame.
func (cs *Cursors) hasPending() bool {
	return len(cs.pending) > 0 || cs.Queues != nil && cs.Queues.HasPendingEntries()
}

// Committed applies the frame's entries and notifies their waiters.
func (f *cursorFrame) Committed() {
	cs := f.cursors
	var waiting []string // the frame's groups that have waiting requests
	for _, w := range f.writes {
		cs.writeDone(w)
		outcome := cs.Table.Apply(&w.Entry)
		if outcome == cursor.Done {
			cs.changedBy = f.index
		}
		if outcome == cursor.Done && w.Entry.Kind != cursor.Commit && !w.Entry.Staged() {
			if w.Entry.Kind != cursor.Own && cs.Queues != nil {
				cs.Queues.Changed(&w.Entry)
			}
			if w.Entry.Kind != cursor.Delete {
				cs.Groups.claimed(&w.Entry)
			}
		}
		w.Waiter.Written(w, outcome)
		if len(cs.staging.waits[w.Entry.Group]) > 0 {
			waiting = append(waiting, w.Entry.Group)
		}
	}
	slices.Sort(waiting)
	for _, group := range slices.Compact(waiting) {
		cs.wake(group)
	}
	if f.queues != nil {
		cs.queueFrames--
		f.queues.Committed()
	}
	f.release()
}

// Failed fails the waiters of the frame's entries.
func (f *cursorFrame) Failed(err *proto.Error) {
	f.cursors.failWrites(f.writes, err)
	if f.queues != nil {
		f.cursors.queueFrames--
		f.queues.Failed(err)
	}
	f.release()
}

func (f *cursorFrame) release() {
	shard := f.cursors.Shard
	*f = cursorFrame{}
	cursorFrames.Put(shard, f)
}

// Durable reports whether everything in Table would survive a power loss.
func (cs *Cursors) Durable() bool { return cs.changedBy <= cs.Replica.AppliedIndex() }

// Written responds to the client.
func (c *cursorRequest) Written(w *CursorWrite, outcome cursor.Outcome) {
	if !c.Stop() {
		return
	}
	cs, r := c.cursors, &c.Request
	switch now, _ := cs.Table.Get(w.Entry.Group); {
	case outcome == cursor.Stale && !now.RepeatsSeek(&w.Entry):
		cs.Groups.Refuse(r, StaleOwner(w.Entry.Group, cs.Partition, w.Entry.Epoch, now.Owner))
	case w.Entry.Kind == cursor.Own:
		cs.answerOwned(r, w.Entry.Group)
	default:
		cs.Groups.Counts.Commits++
		cs.answer(r, w.Entry.Group, nil)
	}
}

// Failed responds to a client whose entry was lost.
func (c *cursorRequest) Failed(_ *CursorWrite, err *proto.Error) {
	if c.Stop() {
		c.cursors.Groups.Refuse(&c.Request, err)
	}
}

// answerOwned responds to a takeover, with an error if the committed offset is out of range.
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
		LogStartOffset: cs.Replica.LogStartOffset(), HighWatermark: cs.LagEnd(core.Offset(s.Offset)),
	}
}

// Committed responds with a group's committed offsets in all partitions of this shard.
func (m *Shard) Committed(r *mail.Request) {
	if m.Stopping {
		m.Refuse(r, port.ErrShuttingDown)
		return
	}
	group := r.Body.(string)
	var found []mail.CursorState
	for _, cs := range m.cursorPartitions {
		if s, _ := cs.Table.Get(group); s != cursor.None && !cs.Retired {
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

// Start makes the restored offsets visible to shard-wide queries.
func (cs *Cursors) Start() {
	if cs.serving = true; cs.Table.Groups() > 0 {
		cs.Register()
	}
}

// Stop fails the writes that are not in a frame yet.
func (cs *Cursors) Stop(why *proto.Error) {
	if cs.Queues != nil {
		cs.Queues.Fail(why)
	}
	cs.failWaits(why)
	gathered := cs.pending
	cs.pending = nil
	cs.failWrites(gathered, why)
	if m := cs.Groups; cs.Retired && cs.registered {
		i := slices.Index(m.cursorPartitions, cs)
		m.cursorPartitions, cs.registered = slices.Delete(m.cursorPartitions, i, i+1), false
		m.Lag.dropped(i)
	}
}

func (cs *Cursors) failWrites(writes []*CursorWrite, err *proto.Error) {
	for _, w := range writes {
		cs.writeDone(w)
		w.Waiter.Failed(w, err)
	}
}

// Replay applies a frame from the log, as Committed does.
func (cs *Cursors) Replay(h *format.FrameHeader, payload []byte) error {
	return cs.Table.Parse(payload, func(e *cursor.Entry) error {
		if e.Staged() {
			cs.openIntent(e, h.Term, h.Index)
		}
		if cs.Table.Apply(e) == cursor.Unreadable {
			return fmt.Errorf("stored offsets (%d bytes): this build cannot read a queue group's entry",
				len(payload))
		}
		return nil
	})
}

// AppendState appends the offsets.
func (cs *Cursors) AppendState(b []byte) []byte {
	if cs.Table.Groups() == 0 {
		return b
	}
	return cs.Table.AppendSnapshot(b)
}

// Restore loads the offsets.
func (cs *Cursors) Restore(state []byte) error { return cs.Table.Restore(state) }

// hasNewerOwner reports whether the group has, or is about to have, an owner with a higher epoch.
func (cs *Cursors) hasNewerOwner(group string, epoch int64) bool {
	if s, _ := cs.Table.Get(group); s.Owner > epoch || cs.Table.StartEpoch(group) > epoch {
		return true
	}
	if slices.ContainsFunc(cs.Table.Intents(group), func(in *cursor.Entry) bool { return in.Epoch > epoch }) {
		return true
	}
	above := func(w *CursorWrite) bool {
		e := &w.Entry
		return (e.Kind == cursor.Own || e.Kind == cursor.Seek || e.Kind == cursor.Queue) &&
			e.Epoch > epoch && e.Group == group
	}
	for waiter := range cs.Commits.All {
		if f, ok := waiter.(*cursorFrame); ok && slices.ContainsFunc(f.writes, above) {
			return true
		}
	}
	return slices.ContainsFunc(cs.pending, above)
}
