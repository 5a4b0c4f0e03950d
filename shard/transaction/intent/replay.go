package intent

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file rebuilds the state from the log, which may lack entries.

// ReplayGap is called before a frame is replayed if the entries before it are missing.
func (s *State) ReplayGap(h *format.FrameHeader) {
	s.afterGap = h.Index
	if h.AfterLoss {
		s.Doubt(h.Index - 1)
	}
}

// ReplayBatches applies the excerpt of a data frame.
func (s *State) ReplayBatches(h *format.FrameHeader, excerpt []byte) {
	for len(excerpt) > 0 {
		var header proto.Batch
		header, _, excerpt = port.NextBatchExcerpt(excerpt)
		base, next := core.Offset(header.BaseOffset()), core.Offset(header.NextOffset())
		if id := core.ProducerID(header.ProducerID()); id.Transactional() && h.Flags&format.FrameTransactional != 0 {
			s.extendRun(Batch{Producer: core.Producer{ID: id, Epoch: header.ProducerEpoch()},
				Base: base, Next: next, RecordsCRC: RecordsCRC(header)}, h.Term, h.Index)
		} else if header.Count() == 0 && header.ProducerID() == proto.ProducerIDNone &&
			!header.HasAttributes() {
			s.skipMarker(base, next)
		}
	}
}

// Replay applies a marker or a data frame.
func (s *State) Replay(h *format.FrameHeader, payload []byte) error {
	if h.Kind == format.FrameData {
		if s.active {
			s.ReplayBatches(h, payload)
		}
		return nil
	}
	var m format.Marker
	if err := m.Parse(payload); err != nil {
		return err
	}
	s.Activate(h.BaseOffset)
	var held []core.IntentID
	unmatched := m.Runs() // in the order of their intents
	for _, id := range m.Intents {
		in := s.byID[id]
		if in == nil {
			continue
		}
		switch s.remove(in, m.Commit); {
		case in.Kind != core.IntentRun:
			held = append(held, id)
		case len(unmatched) > 0 && unmatched[0] == in.offsets():
			unmatched = unmatched[1:]
		case !m.Commit:
			// A repeated marker has no range, and the first one may be lost.
			s.aborted.Add(in.offsets())
		}
	}
	for _, r := range unmatched {
		s.endRunsWithin(r, m.Commit)
	}
	s.apply(&m, held)
	s.endDecidedRuns()
	return nil
}

// endRunsWithin ends the pieces of a split run, to which replay has assigned different IDs.
func (s *State) endRunsWithin(r format.AbortedRange, commit bool) {
	for e := s.runs.Back(); e != nil && e.Value.(*intent).first >= r.First; {
		in := e.Value.(*intent)
		if e = e.Prev(); in.ID.Producer.ID == r.Producer && in.next <= r.Next {
			s.remove(in, commit)
		}
	}
}

// endDecidedRuns commits the runs whose commit markers compaction has dropped. Such a run is below the
// last marker's stable offset, and a gap in the log follows it. A run in doubt stays open, because the
// gap may have held its abort marker.
//
// The stable offset alone proves nothing, because the marker's leader may have lost the run.
func (s *State) endDecidedRuns() {
	for e := s.runs.Front(); e != nil && e.Value.(*intent).first < s.stable; {
		in := e.Value.(*intent)
		if e = e.Next(); in.ID.Index < s.afterGap && !in.inDoubt() {
			s.remove(in, true)
		}
	}
}

// Recovered puts the open intents in doubt if recovery has skipped entries, because those may have
// been their markers. It reports whether the state file says that entries were lost, or the marker of a
// run that was decided is missing.
func (s *State) Recovered(bool) (incomplete bool) {
	s.Doubt(s.CorruptUntil)
	return s.incomplete || s.oldestRun() < s.stable && s.runs.Front().Value.(*intent).inDoubt()
}

// mergeIntoEarlierRun repairs a run that a gap in the log has split in two, and reports whether it
// did. It is called for the second part, which the coordinator does not know. If the transaction of
// the producer's previous run is still open, no marker can have come between them, so they are one run.
func (in *intent) mergeIntoEarlierRun() bool {
	s := in.state
	if in.Kind != core.IntentRun {
		return false
	}
	for e := in.inRuns.Prev(); e != nil; e = e.Prev() {
		earlier := e.Value.(*intent)
		if earlier.ID.Producer != in.ID.Producer {
			continue
		}
		if !earlier.granted || earlier.closed != nil {
			return false
		}
		in.close(errInDoubt)
		earlier.size, in.size = earlier.size+in.size, 0
		s.remove(in, false)
		if earlier.next = in.next; s.byProducer[in.ID.Producer] == nil {
			s.byProducer[in.ID.Producer] = earlier
		}
		return true
	}
	return false
}
