package intent

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Batch describes a transactional batch.
type Batch struct {
	Producer   core.Producer
	Base, Next core.Offset
	RecordsCRC uint32
}

// logTail tracks where the log's committed records end. The plain produce path does not report to
// it: offsets that are neither transactional nor empty must hold plain records.
type logTail struct {
	committedEnd core.Offset // the end of the last committed record that is known
	trackedEnd   core.Offset // the end of the last transactional or empty batch
}

// skip records that the offsets [base, next) hold no plain records.
func (t *logTail) skip(base, next core.Offset) {
	if base > t.trackedEnd {
		t.committedEnd = base
	}
	t.trackedEnd = next
}

// checkRun returns an error if the transaction has an open run that cannot accept the request's
// batches.
func (s *State) checkRun(t *mail.Transaction) *proto.Error {
	in := s.byProducer[t.Producer]
	switch {
	case in == nil:
		return nil
	case in.closed != nil:
		return in.closed
	case in.inDoubt():
		return errInDoubt
	case in.transactionalID != "" && in.transactionalID != t.ID:
		return mail.JoinWrongID.Err()
	}
	return nil
}

// AdmitBatch returns an error if the partition has no room for a transaction's next batch.
func (s *State) AdmitBatch(_ proto.Batch, b *port.Batch) *proto.Error {
	switch {
	case b.Source != port.FromTransaction:
		return nil
	case s.byProducer[core.Producer{ID: b.Producer, Epoch: b.Epoch}] != nil:
		return s.Admit(0)
	}
	return s.Admit(1)
}

// appended records the batch that was just appended. It notifies w once the batch is committed and
// its run is registered.
func (s *State) appended(b Batch, transactionalID string, w port.CommitWaiter) {
	index := s.Replica.LastIndex()
	in := s.extendRun(b, core.Term(s.LeaderEpoch()), index)
	in.lastIndex = index
	if waiter := in.wait(transactionalID, w); !s.awaitQuorumSync(waiter) {
		s.Commits.Wait(index, port.CommitDurable, waiter)
	}
}

// checkRetry checks a batch with the sequence numbers of the stored batch at b.Base. It returns an
// error unless that batch is in the open run, because acknowledging a batch of an earlier
// transaction would drop this one silently.
func (s *State) checkRetry(b Batch) *proto.Error {
	in := s.byProducer[b.Producer]
	switch {
	case in == nil || b.Base < in.first:
		return proto.CodeOutOfOrderSequence.Errorf("producer %d resent a batch of a transaction that has already ended",
			b.Producer.ID)
	case b.Base == in.first && b.RecordsCRC != in.firstCRC:
		// Some clients reuse the sequence of a failed batch in their next transaction.
		return proto.CodeOutOfOrderSequence.Errorf("producer %d reused the sequence numbers of a stored batch for different records",
			b.Producer.ID)
	}
	return s.Admit(0)
}

// retried notifies w like appended, for a batch that has passed checkRetry.
func (s *State) retried(producer core.Producer, transactionalID string, w port.CommitWaiter) {
	in := s.byProducer[producer]
	if waiter := in.wait(transactionalID, w); !s.awaitQuorumSync(waiter) {
		s.Confirm(in.lastIndex, waiter) // a deposed leader would not know that the run has ended
	}
}

// extendRun adds a batch in the given frame to its producer's run, which it opens if necessary.
func (s *State) extendRun(b Batch, term core.Term, index core.Index) *intent {
	s.tail.skip(b.Base, b.Next)
	in := s.currentRun(b.Producer)
	if in == nil {
		// A frame spans fewer than 2^32 offsets, so the offset's low bits are unique within it.
		id := core.IntentID{Producer: b.Producer, Term: term, Index: index, Position: uint32(b.Base)}
		in = &intent{Intent: port.Intent{ID: id, Kind: core.IntentRun, Number: -1}, first: b.Base,
			firstCRC: b.RecordsCRC, committedEnd: s.tail.committedEnd}
		s.add(in)
	}
	in.next, in.size = b.Next, in.size+b.Next-b.Base
	return in
}

// currentRun returns the run that a producer's next batch continues, or nil.
func (s *State) currentRun(producer core.Producer) *intent {
	if in := s.byProducer[producer]; in != nil && in.ID.Index >= s.afterGap {
		return in
	}
	return nil
}

// offsets returns a run's range as a marker lists it.
func (in *intent) offsets() format.AbortedRange {
	return format.AbortedRange{Producer: in.ID.Producer.ID, First: in.first, Next: in.next}
}

// checksummedFrom is where the bytes that a batch's checksum covers begin.
const checksummedFrom = 21

// RecordsCRC is like proto.Batch.RecordsCRC, but needs only the batch's header.
func RecordsCRC(header proto.Batch) uint32 {
	size, _ := proto.BatchBytes(header)
	return proto.CRCCombine(proto.CRC(header[checksummedFrom:proto.BatchHeaderBytes]),
		header.StoredCRC(), int(size)-proto.BatchHeaderBytes)
}

// OpenFrom returns the first offset of each producer's oldest open run.
func (s *State) OpenFrom() map[core.ProducerID]core.Offset {
	offsets := make(map[core.ProducerID]core.Offset, len(s.runCounts))
	for e := s.runs.Back(); e != nil; e = e.Prev() {
		in := e.Value.(*intent)
		offsets[in.ID.Producer.ID] = in.first
	}
	return offsets
}

// Evict is called before the partition forgets a transactional producer's sequence. It returns false
// if the producer has an open run, and must be kept.
func (s *State) Evict(id core.ProducerID) bool {
	if s.runCounts[id] > 0 {
		return false
	}
	s.evicted = s.evicted || s.active
	return true
}
