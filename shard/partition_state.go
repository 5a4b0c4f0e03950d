package shard

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// partitionState is everything that a partition derives from its log.
//
// Invariant: parts is in the order of registry.types.
type partitionState struct {
	port.Partition
	machine *Machine
	Log     *segment.Log // nil if it is not open
	kind    partitionKind
	started bool // the parts are serving
	parts   []hostedPart

	// The parts that see every batch, in the same order.
	gates    []port.BatchGate
	watchers []port.BatchWatcher

	// The append path calls these two parts directly, so they are fields.
	producers producer.Table
	ids       producer.IDs

	replayErr error // from the first frame that could not be replayed
}

// init makes s the state of an empty log.
func (s *partitionState) init(m *Machine, id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) {
	s.Partition = port.Partition{Shard: &m.Shard, ID: id, Topic: topic, Number: number}
	s.machine, s.kind = m, kindOf(topic)
	s.reset()
}

func (s *partitionState) reset() {
	s.parts, s.replayErr, s.AttributesEnd, s.Manifest = nil, nil, 0, nil
	s.gates, s.watchers, s.Transactions, s.CorruptUntil = nil, nil, nil, 0
	s.producers = producer.NewTable(s.Shard.Options.ProducerExpiry)
	s.producers.Shard = s.Shard
	s.ids = producer.NewIDs(&s.Partition, &s.machine.idUsage)
	types := s.types()
	for i := range types {
		if t := &types[i]; t.kinds&s.kind != 0 && t.eager {
			s.part(i)
		}
	}
}

// copyFrom loads the parts of a committed state into a new state. It prefers their packed state, if they have one.
func (s *partitionState) copyFrom(from *partitionState, packed packedParts) {
	s.CorruptUntil = from.CorruptUntil
	for _, p := range from.parts {
		if unpack := packed[p.order]; unpack != nil {
			unpack(s.part(p.order))
		} else if p.Part == &from.ids && !s.machine.clustered() {
			from.ids.ShareTable(&s.ids)
		} else {
			s.copyPart(p)
		}
	}
}

// copyPart loads the state of another copy's part.
func (s *partitionState) copyPart(from hostedPart) {
	if _, ok := from.Part.(port.Cloner); ok {
		s.part(from.order).(port.Cloner).CloneFrom(from.Part)
	} else if state := from.AppendState(nil); len(state) > 0 {
		to := s.part(from.order)
		core.Assert(to.Restore(state) == nil, "a state that was just encoded must be readable")
		if copier, ok := to.(port.Copier); ok {
			copier.CopyFrom(from.Part)
		}
	}
}

// Excerpt appends the part of a frame that Replay needs. See port.NextBatchExcerpt.
func (s *partitionState) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if h.Kind != format.FrameData {
		return append(b, payload...)
	}
	for len(payload) > 0 {
		// The headers were validated before they were appended.
		n, ok := proto.BatchBytes(payload)
		core.Assert(ok && n >= proto.BatchHeaderBytes && n <= int64(len(payload)),
			"a data frame must hold whole batches")
		batch, rest := proto.Batch(payload[:n]), payload[n:]
		if batch.HasAttributes() {
			b = s.ids.AppendExcerpt(append(b, batch[:proto.BatchHeaderBytes]...), batch)
		} else if batch.ProducerID() != proto.ProducerIDNone || batch.Count() == 0 {
			b = append(b, batch[:proto.BatchHeaderBytes]...)
		}
		payload = rest
	}
	return b
}

// Replay passes a frame to the parts that are registered for its kind.
func (s *partitionState) Replay(h *format.FrameHeader, excerpt []byte) {
	if h.AfterGap {
		for watcher := range each[port.GapWatcher](s) {
			watcher.ReplayGap(h)
		}
	}
	s.announce(h.Flags, h.BaseOffset)
	if format.IsRestored(h, excerpt) {
		for counter := range each[port.EraCounter](s) {
			counter.Restored(core.LeaderEpoch(h.Term).Era())
		}
		return
	}
	types := s.types()
	for i := range types {
		if t := &types[i]; t.kinds&s.kind != 0 && (t.frame == h.Kind || t.observes == h.Kind && s.has(i)) {
			if err := s.part(i).Replay(h, excerpt); s.replayErr == nil {
				s.replayErr = err
			}
		}
	}
}

func (s *partitionState) has(order int) bool {
	return slices.ContainsFunc(s.parts, func(p hostedPart) bool { return p.order == order })
}

// recovered tells the parts which entries recovery has skipped, and marks the replica for repair if
// the state of one of them may be incomplete. The corrupt entries alone are not enough for that:
// retention may delete them, and a later recovery may start after them.
func (s *partitionState) recovered(log *segment.Log) {
	tailLost, incomplete := false, false
	for _, lost := range log.CorruptRanges() {
		if lost.IndexNext != 0 {
			s.CorruptUntil = log.LastIndex()
		}
		tailLost = tailLost || lost.IndexNext > log.LastIndex()
	}
	for watcher := range each[port.GapWatcher](s) {
		incomplete = watcher.Recovered(tailLost) || incomplete
	}
	if incomplete || s.CorruptUntil != 0 {
		s.machine.Store.RecordLostState(log)
	}
	if s.CorruptUntil != 0 && s.kind == kindData {
		s.transactions() // it stores the loss, which may have been its only entries
	}
}

// MayLackEntries reports whether the last recovery skipped corrupt entries, or the replica still waits
// for its repair after an earlier loss.
func (s *partitionState) MayLackEntries() bool {
	return s.CorruptUntil != 0 || s.Log != nil && s.Log.HasLostState()
}

// RetentionHold returns the first offset that retention by age must keep. It depends only on stored
// state, so it is the same after a restart.
func (s *partitionState) RetentionHold() core.Offset {
	if (s.replayErr != nil || s.awaitsQueueGroup()) && s.Topic.Config.KeepsUnfinished() { // the groups' progress is unknown
		return 0
	}
	hold := segment.NoHold
	for holder := range each[port.RetentionHolder](s) {
		hold = min(hold, holder.RetentionHold())
	}
	return hold
}

// The stored state is a list of sections, one for each part that has state:
//
//	version u16 (2) | sections: section u8 | length u32 | bytes
//
// There are two exceptions. A data partition that has only producers stores just their section's
// bytes, which start with version 1. A partition of the groups topic stores just its coordinator's,
// unless it has been fenced (groups_state.go), and so does a partition of the transactions topic.
const (
	stateVersion       = 2
	stateHeaderBytes   = 2
	sectionHeaderBytes = 5
)

// AppendState appends the state of all parts.
func (s *partitionState) AppendState(b []byte) []byte {
	if s.kind == kindGroups {
		return s.parts[0].AppendState(s.appendGroupsManifest(b))
	}
	start, sections := len(b), 0
	b = binary.BigEndian.AppendUint16(b, stateVersion)
	for _, p := range s.parts {
		before := len(b)
		if b = s.appendSection(b, p); len(b) > before {
			sections++
		}
	}
	if sections == 1 {
		return append(b[:start], b[start+stateHeaderBytes+sectionHeaderBytes:]...)
	}
	return b
}

// PointState returns the committed state for a restore point. See remote.Host.
func (s *partitionState) PointState() []byte {
	committed := s.machine.replicas.byID[s.ID].applied
	if s.kind == kindGroups {
		return committed.parts[0].AppendState(nil)
	}
	edited := committed.editedForPoint(s.Replica.AppliedOffset())
	b := binary.BigEndian.AppendUint16(nil, stateVersion)
	for _, p := range committed.parts {
		rule := s.types()[p.order].point
		if _, edits := p.Part.(port.PointEditor); edits || rule == pointEditable {
			p.Part = edited.part(p.order)
		}
		if rule != pointOmitted {
			b = s.appendSection(b, p)
		}
	}
	return b
}

// ArchivedRange returns the part of the archive that the committed state refers to. See remote.Host.
func (s *partitionState) ArchivedRange() (from, to int64) {
	from = int64(segment.NoHold)
	if log := existing[*progress.Log](s.machine.replicas.byID[s.ID].applied); log != nil {
		for w := range log.Table.AllWindows {
			if n := len(w.Spans); n > 0 {
				from, to = min(from, w.Spans[0].From), max(to, w.Spans[n-1].To)
			}
		}
	}
	return from, to
}

// editedForPoint returns a state with copies of the editable parts, as every port.PointEditor has left
// them. It returns s itself if there is no editor.
func (s *partitionState) editedForPoint(end core.Offset) *partitionState {
	if existing[port.PointEditor](s) == nil {
		return s
	}
	edited := new(partitionState)
	edited.init(s.machine, s.ID, s.Topic, s.Number)
	for _, p := range s.parts {
		if s.types()[p.order].point == pointEditable {
			edited.copyPart(p)
		}
	}
	for _, p := range s.parts {
		if _, edits := p.Part.(port.PointEditor); edits {
			edited.part(p.order).(port.PointEditor).EditPoint(p.Part, end)
		}
	}
	return edited
}

// appendSection appends the part's section, or nothing if the part has no state to store.
func (s *partitionState) appendSection(b []byte, p hostedPart) []byte {
	t := &s.types()[p.order]
	body := len(b) + sectionHeaderBytes
	b = p.AppendState(append(b, byte(t.section), 0, 0, 0, 0))
	if len(b) == body && !t.storeEmpty {
		return b[:body-sectionHeaderBytes]
	}
	binary.BigEndian.PutUint32(b[body-4:], uint32(len(b)-body))
	return b
}

// Restore replaces all parts with the output of AppendState.
func (s *partitionState) Restore(state []byte) error {
	s.reset()
	if s.kind == kindGroups {
		return s.restoreGroups(state)
	}
	if len(state) < stateHeaderBytes || binary.BigEndian.Uint16(state) != stateVersion {
		return s.parts[0].Restore(state)
	}
	for rest := state[stateHeaderBytes:]; len(rest) > 0; {
		if len(rest) < sectionHeaderBytes ||
			uint64(binary.BigEndian.Uint32(rest[1:])) > uint64(len(rest)-sectionHeaderBytes) {
			return fmt.Errorf("partition state of %d bytes: a section is truncated", len(state))
		}
		end := sectionHeaderBytes + int(binary.BigEndian.Uint32(rest[1:]))
		part := s.partBySection(section(rest[0]))
		if part == nil {
			return fmt.Errorf("partition state of %d bytes: this build cannot read a section of kind %d",
				len(state), rest[0])
		}
		if err := part.Restore(rest[sectionHeaderBytes:end]); err != nil {
			return err
		}
		rest = rest[end:]
	}
	return nil
}
