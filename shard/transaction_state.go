package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// This file connects a data partition's transaction state (package intent) to the shard.

func (m *Machine) transactionsEnabled() bool {
	view := m.Ports.View()
	return view != nil && view.Level() >= core.LevelTransactions
}

func newIntents(s *partitionState) port.Part {
	s.intents = s.machine.intents.New(&s.Partition, s)
	s.intents.Doubt(s.corruptUntil)
	s.producers.intents = s.intents
	return s.intents
}

// transactions returns the transaction state of a data partition, and creates it on first use.
func (s *partitionState) transactions() *intent.State {
	if s.intents == nil {
		s.partBySection(sectionIntents)
	}
	return s.intents
}

// IntentHolder returns the part that stores staged offsets and held jobs, or nil.
func (s *partitionState) IntentHolder() port.IntentHolder {
	for _, p := range s.parts {
		if holder, ok := p.Part.(port.IntentHolder); ok {
			return holder
		}
	}
	return nil
}

// TransactionsActivated forgets the plain producers that made up a transactional ID, so that they
// cannot fence the transaction that gets the same one.
func (s *partitionState) TransactionsActivated() {
	t := &s.producers
	for p := t.oldest; p != nil; {
		next := p.next
		if p.id.Transactional() {
			delete(t.byID, p.id)
			t.unlink(p)
		}
		p = next
	}
}

// MayLackEntries reports whether the last recovery skipped corrupt entries, or the replica still waits
// for its repair after an earlier loss.
func (s *partitionState) MayLackEntries() bool {
	return s.corruptUntil != 0 || s.Log != nil && s.Log.HasLostState()
}

// replayGap is called before a frame is replayed if the entries before it are missing.
func (s *partitionState) replayGap(h *format.FrameHeader) {
	if s.intents != nil {
		s.intents.ReplayGap(h)
	}
	if c := existing[*coordinator.Coordinator](s); c != nil {
		c.EntriesSkipped()
	}
}

// noteRecoveredCorruption is called after recovery. If recovery skipped corrupt entries, it puts the
// open intents in doubt, because those entries may have been their markers.
//
// It also marks the replica for repair if its transaction state may be incomplete. The corrupt entries
// alone are not enough for that: retention may delete them, and a later recovery may start after them.
func (s *partitionState) noteRecoveredCorruption(log *segment.Log) {
	c := existing[*coordinator.Coordinator](s)
	for _, lost := range log.CorruptRanges() {
		if lost.IndexNext != 0 {
			s.corruptUntil = log.LastIndex()
		}
		if c != nil && lost.IndexNext > log.LastIndex() { // no later frame has reported this gap
			c.EntriesSkipped()
		}
	}
	if s.intents != nil {
		s.intents.Doubt(s.corruptUntil)
	}
	skipped := s.corruptUntil != 0
	if c != nil && (skipped || c.Incomplete()) || s.intents != nil && (skipped || s.intents.Incomplete()) {
		s.machine.Store.RecordLostState(log)
	}
}

// endIntents handles a coordinator's request to write markers.
func (m *Machine) endIntents(r *mail.Message) {
	p, err := m.servingPartition(r.Partition, -1)
	code := proto.CodeNotLeader // the coordinator resends the request
	switch {
	case err != nil:
		code = err.Code
	case p.kind != kindData:
		code = proto.CodeInvalidRequest
	case !m.transactionsEnabled(): // this node's metadata is behind
	default:
		p.transactions().EndIntents(r)
		return
	}
	m.AnswerRPC(r.From, r.RequestID, mail.Message{Code: code})
}

// describeProducers responds with the clients' producers that the partition remembers.
func (p *partition) describeProducers(r *mail.Request) {
	var openFrom map[core.ProducerID]core.Offset
	if p.intents != nil {
		openFrom = p.intents.OpenFrom()
	}
	states := make([]mail.ProducerState, 0, len(p.producers.byID))
	for known := p.producers.oldest; known != nil; known = known.next {
		if known.id >= core.DeadLetterProducerMin {
			continue
		}
		last := known.batches[known.count-1]
		state := mail.ProducerState{Producer: core.Producer{ID: known.id, Epoch: known.epoch},
			LastSequence: proto.SequenceAdd(last.sequence, last.span-1),
			LastTime:     known.appended / int64(time.Millisecond), OpenFrom: -1}
		if first, open := openFrom[known.id]; open {
			state.OpenFrom = first
		}
		states = append(states, state)
	}
	p.Shard.Reply(r, states)
}

// followerTransactions is the port.TransactionView of a follower's readers. It uses the committed
// state, and stops before an unapplied transactional batch, because the high watermark can pass a
// batch that the state does not include yet. It does not stop before plain batches: entries are
// applied only once they are fsynced, and a topic with durability none may never fsync them.
type followerTransactions struct {
	applied *partitionState
	none    aborted.Table // used until a transaction is applied
}

// limitFollowerReads gives the follower's readers a transaction view once the replica has received a
// transactional batch or a marker.
func (r *localReplica) limitFollowerReads() {
	if p := r.followerReads; p != nil && p.Transactions == nil &&
		(r.receivedTransaction || r.applied.intents.Active()) {
		p.Transactions = &followerTransactions{applied: r.applied}
	}
}

func (f *followerTransactions) ReadLimit() core.Offset {
	limit := f.applied.Log.TransactionsAppliedBelow()
	if state := f.applied.intents; state != nil {
		return min(limit, state.ReadLimit())
	}
	return limit
}

func (f *followerTransactions) GapStart(stable core.Offset) core.Offset {
	if state := f.applied.intents; state != nil {
		return state.GapStart(stable)
	}
	return stable
}

func (f *followerTransactions) Aborted() *aborted.Table {
	if state := f.applied.intents; state != nil {
		return state.Aborted()
	}
	return &f.none
}
