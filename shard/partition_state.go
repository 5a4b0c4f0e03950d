package shard

import (
	"encoding/binary"
	"fmt"
)

// A partition's derived state is either just its producer state (the original format) or a list of
// sections:
//
//	version u16 (2) | sections: kind u8 (1 producers, 2 cursors, 3 queues, 4 ids) | length u32 | bytes
//
// A partition of the groups topic stores its coordinator's state instead.
const (
	partitionStateVersion   = 2
	partitionStateProducers = 1
	partitionStateCursors   = 2
	partitionStateQueues    = 3 // after the cursors; only once a queue group has started
	partitionStateIDs       = 4 // only when a batch has had attributes
	partitionStateSchedule  = 5 // schedule topics only, which otherwise have just producers
)

// Snapshot appends the derived state at the log's end.
func (p *partition) Snapshot(b []byte) []byte {
	if p.coordinator != nil {
		return p.coordinator.Snapshot(b)
	}
	if p.scheduler != nil {
		b = binary.BigEndian.AppendUint16(b, partitionStateVersion)
		b = appendSection(b, partitionStateProducers, p.producers.appendState)
		return appendSection(b, partitionStateSchedule, p.scheduler.Table.Snapshot)
	}
	unread := p.cursors == nil || p.cursors.Table.Groups() == 0 && p.cursors.Waiting.Len() == 0
	if unread && p.AttributesEnd == 0 {
		return p.producers.appendState(b)
	}
	b = binary.BigEndian.AppendUint16(b, partitionStateVersion)
	b = appendSection(b, partitionStateProducers, p.producers.appendState)
	if !unread {
		table := p.cursors.Snapshot()
		b = appendSection(b, partitionStateCursors, table.AppendSnapshot)
		if table.Queues() > 0 {
			b = appendSection(b, partitionStateQueues, table.AppendQueues)
		}
	}
	if p.AttributesEnd > 0 {
		b = appendSection(b, partitionStateIDs, p.ids.appendState)
	}
	return b
}

func appendSection(b []byte, kind byte, appendTo func([]byte) []byte) []byte {
	b = append(b, kind, 0, 0, 0, 0)
	start := len(b)
	b = appendTo(b)
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}

// Restore sets the derived state.
func (p *partition) Restore(state []byte) error {
	if p.coordinator != nil {
		return p.coordinator.Restore(state)
	}
	// discard any state from an earlier attempt
	p.scheduler = p.machine.schedules.NewScheduler(&p.Partition)
	p.ids.table.RollBack(0)
	if len(state) < 2 || binary.BigEndian.Uint16(state) != partitionStateVersion {
		return p.producers.restore(state)
	}
	p.producers.reset()
	for rest := state[2:]; len(rest) > 0; {
		if len(rest) < 5 || uint64(binary.BigEndian.Uint32(rest[1:])) > uint64(len(rest)-5) {
			return fmt.Errorf("partition state of %d bytes: a section is truncated", len(state))
		}
		kind, n := rest[0], int(binary.BigEndian.Uint32(rest[1:]))
		section := rest[5 : 5+n]
		rest = rest[5+n:]
		var err error
		switch kind {
		case partitionStateProducers:
			err = p.producers.restore(section)
		case partitionStateCursors:
			err = p.cursorsFor().Table.Restore(section)
		case partitionStateQueues:
			err = p.cursorsFor().Table.RestoreQueues(section)
		case partitionStateSchedule:
			if p.scheduler == nil {
				return fmt.Errorf("topic %s unexpectedly contains the state of scheduled messages",
					p.Topic.Name)
			}
			err = p.scheduler.Table.Apply(section)
		case partitionStateIDs:
			err = p.ids.restore(section)
		default:
			err = fmt.Errorf("partition state of %d bytes: this build cannot read a section of kind %d",
				len(state), kind)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restored applies a restored frame. The log may have lost committed entries, but other partitions
// still remember the counters that those entries used, so each counter continues in a new era.
func (p *partition) restored(era int64) {
	if p.coordinator != nil {
		p.coordinator.Restored(era)
	}
	if p.scheduler != nil {
		p.scheduler.Restored(era)
	}
	if p.cursors != nil {
		p.cursors.Table.Restored(era)
	}
}
