package shard

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/dedup"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// partitionState is everything that a partition derives from its log.
//
// Invariant: parts is in the order of partTypes.
type partitionState struct {
	port.Partition
	machine *Machine
	Log     *segment.Log // nil if it is not open
	kind    partitionKind
	started bool // the parts are serving
	parts   []hostedPart

	producers producerTable
	ids       messageIDs
	replayErr error // from the first frame that could not be replayed

	intents *intent.State // nil until a transaction uses the partition
	// corruptUntil is the last recovered index if recovery skipped corrupt entries, and otherwise 0.
	corruptUntil core.Index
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
	s.intents, s.Transactions, s.corruptUntil = nil, nil, 0
	s.producers = producerTable{expiry: int64(s.Shard.Options.ProducerExpiry)}
	s.ids = messageIDs{partition: &s.Partition, budget: &s.machine.ids, table: new(dedup.Table)}
	for i := range partTypes {
		if t := &partTypes[i]; t.kinds&s.kind != 0 && t.eager {
			s.part(i)
		}
	}
}

// copyFrom loads the parts of a committed state into a new state.
func (s *partitionState) copyFrom(from *partitionState) {
	s.corruptUntil = from.corruptUntil
	for _, p := range from.parts {
		if p.Part == &from.ids && !s.machine.clustered() {
			from.ids.shareTable(&s.ids)
		} else {
			s.copyPart(p)
		}
	}
}

// copyPart loads the state of another copy's part.
func (s *partitionState) copyPart(from hostedPart) {
	if state := from.AppendState(nil); len(state) > 0 {
		core.Assert(s.part(from.order).Restore(state) == nil,
			"a state that was just encoded must be readable")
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
			b = s.ids.appendExcerpt(append(b, batch[:proto.BatchHeaderBytes]...), batch)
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
		s.replayGap(h)
	}
	if h.Flags&format.FrameTransactional != 0 && s.kind == kindData {
		s.transactions().Activate(h.BaseOffset)
	}
	if format.IsRestored(h, excerpt) {
		for _, p := range s.parts {
			if counter, ok := p.Part.(port.EraCounter); ok {
				counter.Restored(core.LeaderEpoch(h.Term).Era())
			}
		}
		return
	}
	for i := range partTypes {
		if t := &partTypes[i]; t.frame == h.Kind && t.kinds&s.kind != 0 {
			if err := s.part(i).Replay(h, excerpt); s.replayErr == nil {
				s.replayErr = err
			}
		}
	}
	if h.Kind == format.FrameData && s.intents.Active() {
		s.intents.ReplayBatches(h, excerpt)
	}
}

// RetentionHold returns the first offset that retention by age must keep. It depends only on stored
// state, so it is the same after a restart.
func (s *partitionState) RetentionHold() core.Offset {
	switch {
	case !s.Topic.Config.KeepsUnfinished():
		return segment.NoHold
	case s.replayErr != nil: // the groups' progress is unknown
		return 0
	}
	hold := segment.NoHold
	for _, p := range s.parts {
		if holder, ok := p.Part.(port.RetentionHolder); ok {
			hold = min(hold, holder.RetentionHold())
		}
	}
	return hold
}

// The stored state is a list of sections, one for each part that has state:
//
//	version u16 (2) | sections: section u8 | length u32 | bytes
//
// There are two exceptions. A data partition that has only producers stores just their section's
// bytes, which start with version 1. A partition of the groups topic stores just its coordinator's,
// and so does a partition of the transactions topic.
const (
	stateVersion       = 2
	stateHeaderBytes   = 2
	sectionHeaderBytes = 5
)

// AppendState appends the state of all parts.
func (s *partitionState) AppendState(b []byte) []byte {
	if s.kind == kindGroups {
		return s.parts[0].AppendState(b)
	}
	start, sections := len(b), 0
	b = binary.BigEndian.AppendUint16(b, stateVersion)
	for _, p := range s.parts {
		before := len(b)
		if b = p.appendSection(b); len(b) > before {
			sections++
		}
	}
	if sections == 1 {
		return append(b[:start], b[start+stateHeaderBytes+sectionHeaderBytes:]...)
	}
	return b
}

// appendSection appends the part's section, or nothing if the part has no state to store.
func (p hostedPart) appendSection(b []byte) []byte {
	t := &partTypes[p.order]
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
	if s.kind == kindGroups || len(state) < stateHeaderBytes ||
		binary.BigEndian.Uint16(state) != stateVersion {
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
