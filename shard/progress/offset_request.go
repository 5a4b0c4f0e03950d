package progress

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// offsetRequest is a Write for a client request.
type offsetRequest struct {
	Write
	port.RequestTimeout
	log      *Log
	reported bool // counted in Log.resets
}

// Receive handles one request about a group's offset.
func (cs *Log) Receive(request mail.Request) { cs.receive(request, false) }

// receive handles a request before or after reportReset has delayed it.
func (cs *Log) receive(request mail.Request, reported bool) {
	m, r := cs.shard, &request
	c := r.Body.(*mail.CommittedOffset)
	e := offsetstate.Entry{Group: c.Group, Epoch: c.Owner, Offset: c.Offset, LastEpoch: c.LastEpoch,
		Time: m.StampMillis(), Metadata: c.Metadata}
	switch c.Op {
	case mail.OffsetRead:
		cs.respond(r, c.Group, nil)
		return
	case mail.OffsetDeadLetters:
		cs.receiveDeadLetters(request)
		return
	case mail.OffsetOwn:
		e.Kind = offsetstate.Own
	case mail.OffsetCommit:
		e.Kind = offsetstate.Commit
	case mail.OffsetSeek:
		e.Kind = offsetstate.Seek
		cs.markReset(&e)
		cs.markCopy(&e)
	}
	if e.Kind != offsetstate.Own && (core.Offset(c.Offset) < cs.lowestOffset(c) || core.Offset(c.Offset) > cs.HighWatermark()) {
		m.Reject(r, cs.OutOfRange(core.Offset(c.Offset)))
		return
	}
	known, _ := cs.Table.Get(c.Group)
	if cs.Table.Window(c.Group) != nil && e.Kind != offsetstate.Seek {
		m.Reject(r,
			proto.CodeGroupKindMismatch.Errorf("group %s is a queue group, which acks jobs instead of committing offsets; nothing was changed",
				core.Quote(c.Group)))
		return
	}
	if known.RepeatsSeek(&e) {
		// This is a retry. The table has only durable seeks, so there is nothing to write.
		cs.respond(r, c.Group, nil)
		return
	}
	stale := known.Owner > c.Owner
	switch e.Kind {
	case offsetstate.Seek:
		stale = known.Owner >= c.Owner
	case offsetstate.Commit:
		stale = known.Owner != c.Owner
	}
	if stale { // reject it now, since the entry would have no effect
		m.Reject(r, StaleOwner(c.Group, cs.Partition, c.Owner, known.Owner))
		return
	}
	if c.Transaction != nil {
		cs.stageCommit(*r, e)
		return
	}
	if e.Kind == offsetstate.Seek && cs.mustDelayChange(c.Group) {
		cs.delayChange(c.Group, nil, cs.resume(*r))
		return
	}
	if err := cs.checkKeepsFailed(c); err != nil {
		m.Reject(r, err)
		return
	}
	if e.Kind == offsetstate.Own && cs.hasStagedOffset(c.Group) {
		cs.delayTakeover(*r, c.Owner > known.Owner)
		return
	}
	if e.Kind == offsetstate.Own && known.Owner == c.Owner {
		// This is a retry. Ownership takes effect only when durable, so respond now.
		cs.respondOwned(r, c.Group)
		return
	}
	if e.Kind == offsetstate.Commit && known.Covers(&e) &&
		(cs.Topic.Config.Durability != core.DurabilitySync || cs.Durable()) {
		m.Counts.Commits++
		// This commit is already stored, so it is a retry too. The condition checks Durable because
		// the earlier commit may not be fsynced yet if the topic's durability was just raised to
		// sync.
		cs.respond(r, c.Group, nil)
		return
	}
	if cs.Writes >= WritesMax || e.Kind != offsetstate.Commit && m.claims.Len() >= claimsMax {
		m.Reject(r, ErrOverloaded)
		return
	}
	w := &offsetRequest{Write: Write{Entry: e, Growth: cs.Table.Growth(&e)},
		log: cs, reported: reported}
	if err := cs.checkRoom(e.Group, w.Growth); err != nil {
		m.Reject(r, err)
		return
	}
	if reported {
		cs.countResets(e.Group, 1)
	} else if cs.reportReset(r, &w.Entry) {
		return
	}
	w.Waiter, w.deferrable = w, c.Deferrable && e.Kind == offsetstate.Commit
	m.StartTimeout(&w.RequestTimeout, r)
	cs.Write(&w.Write)
}

// checkKeepsFailed rejects a reset that would drop failed jobs, which may have no other copy.
func (cs *Log) checkKeepsFailed(c *mail.CommittedOffset) *proto.Error {
	if !c.KeepFailed {
		return nil
	}
	for _, w := range cs.Table.Windows(c.Group) {
		if w.HasFailedBelow(c.Offset) {
			return proto.CodeInvalidRequest.Errorf(
				"queue group %s has dead jobs before offset %d in partition %d, which the reset would delete; requeue or discard them first, or purge the queue",
				core.Quote(c.Group), c.Offset, cs.Number)
		}
	}
	return nil
}

// lowestOffset returns the lowest offset that a request may store. A mirror copies a consumer group's offset even if
// retention has passed it, so that the group's consumers learn what they have missed. A reset has no last epoch.
func (cs *Log) lowestOffset(c *mail.CommittedOffset) core.Offset {
	if c.Op == mail.OffsetSeek && c.LastEpoch >= 0 && cs.Table.Window(c.Group) == nil {
		if c.Offset < -1 { // a copy of a Kafka client's negative commit
			return core.Offset(c.Offset)
		}
		if cs.Topic.Config.Mirror {
			return 0
		}
	}
	return cs.Replica.LogStartOffset()
}

// end is called when the write has a result. It reports whether the client is still waiting.
func (c *offsetRequest) end() bool {
	if c.reported {
		c.log.countResets(c.Entry.Group, -1)
	}
	return c.Stop()
}

// Written responds to the client.
func (c *offsetRequest) Written(w *Write, outcome offsetstate.Outcome) {
	if !c.end() {
		return
	}
	cs, r := c.log, &c.Request
	switch now, _ := cs.Table.Get(w.Entry.Group); {
	case outcome == offsetstate.Stale && !now.RepeatsSeek(&w.Entry):
		cs.shard.Reject(r, StaleOwner(w.Entry.Group, cs.Partition, w.Entry.Epoch, now.Owner))
	case r.Body.(*mail.CommittedOffset).Op == mail.OffsetOwn: // the entry may be that of commitAddedStart
		cs.respondOwned(r, w.Entry.Group)
	default:
		cs.shard.Counts.Commits++
		cs.respond(r, w.Entry.Group, nil)
	}
}

// Failed responds to a client whose entry was lost.
func (c *offsetRequest) Failed(_ *Write, err *proto.Error) {
	if c.end() {
		c.log.shard.Reject(&c.Request, err)
	}
}

// respondOwned responds to a takeover, with an error if the committed offset is out of range.
func (cs *Log) respondOwned(r *mail.Request, group string) {
	if cs.commitAddedStart(r, group) {
		return
	}
	s := cs.position(group)
	cs.logLateStart(group)
	var err *proto.Error
	if at := core.Offset(s.Offset); at >= 0 &&
		(at < cs.Replica.LogStartOffset() || at > cs.HighWatermark()) {
		err = cs.OutOfRange(at)
	}
	cs.respond(r, group, err)
}

func (cs *Log) respond(r *mail.Request, group string, err *proto.Error) {
	m := cs.shard
	state := cs.state(group)
	if state.Err = err; r.Body.(*mail.CommittedOffset).Op == mail.OffsetOwn {
		state.HighWatermark, state.GapOffsets = cs.LagEnd(core.Offset(state.Offset)), 0 // a new owner may start reading there
	}
	m.Response = mail.Response{
		Kind: mail.ResponseGroupOffset, Conn: r.Conn, ID: r.ID, Partition: cs.ID,
		LeaderEpoch: cs.LeaderEpoch(), Offset: core.Offset(state.Offset), Timestamp: -1,
		LogStartOffset: state.LogStartOffset, HighWatermark: state.HighWatermark,
		LogEndOffset: cs.Replica.LogEndOffset(), Received: r.Received, Body: &state,
	}
	m.Send(r.Reactor)
}

func (cs *Log) state(group string) mail.CommittedOffsetState {
	s := cs.position(group)
	at, negative := s.Time, s.NegativeCommit()
	if s.Offset < 0 {
		s.Offset, at = -1, -1
	}
	return mail.CommittedOffsetState{
		Topic: cs.Topic.ID, Number: cs.Number, Owner: s.Owner, Offset: s.Offset,
		LastEpoch: s.LastEpoch, Metadata: s.Metadata, Time: at, NegativeCommit: negative,
		LogStartOffset: cs.Replica.LogStartOffset(),
		HighWatermark:  max(cs.LagEnd(core.Offset(s.Offset)), cs.BacklogEnd()),
		GapOffsets:     cs.GapOffsets(core.Offset(s.Offset)),
	}
}

// AppendCommitted appends a group's committed offset, if the partition knows the group.
func (cs *Log) AppendCommitted(to []mail.CommittedOffsetState, group string) []mail.CommittedOffsetState {
	if s, _ := cs.Table.Get(group); s != offsetstate.None && !s.Deleted() && !onlyMarked(&s) || s.NegativeCommit() < 0 {
		return append(to, cs.state(group))
	}
	return to
}
