package group

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The body of a groupEntryIndex is a list of operations on a group's offsetIndex:
//
//	mode   0x80 + indexMode u8
//	entry  entryState u8 | partition ID u64 | topic ID | number u32 | leader epoch i32 | epoch i64 |
//	       offset i64 | last epoch i32 | metadata: length u16, bytes
//
// An uncertain entry has storedUncertain in place of entryDeferred. A reset has storedReset as its last epoch.
const (
	storedReset     = -3
	storedUncertain = entryDecided + 1
	indexModeFlag   = 0x80
	indexEntryBytes = 1 + 8 + 16 + 4 + 4 + 8 + 8 + 4 + 2
)

func (e *groupState) emptyIndexBytes() int { return groupEntryOverhead + len(e.Name) + 1 }

// size returns the entry's size in a state file.
func (n *indexEntry) size() int {
	if n.state == entryAbsent {
		return 0
	}
	return indexEntryBytes + len(n.metadata)
}

func appendIndexMode(b []byte, mode indexMode) []byte { return append(b, indexModeFlag|byte(mode)) }

func (n *indexEntry) appendTo(b []byte, id core.PartitionID) []byte {
	state, lastEpoch := n.state, n.lastEpoch
	if n.reset {
		lastEpoch = storedReset
	}
	if n.uncertain {
		state = storedUncertain
	}
	b = binary.BigEndian.AppendUint64(append(b, byte(state)), uint64(id))
	b = binary.BigEndian.AppendUint32(append(b, n.partition.topic[:]...), uint32(n.partition.number))
	b = binary.BigEndian.AppendUint32(b, uint32(n.leaderEpoch))
	b = binary.BigEndian.AppendUint64(b, uint64(n.epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(n.offset))
	b = binary.BigEndian.AppendUint32(b, uint32(lastEpoch))
	return append(binary.BigEndian.AppendUint16(b, uint16(len(n.metadata))), n.metadata...)
}

func parseIndexEntry(b []byte) (id core.PartitionID, n indexEntry) {
	n.state, id = entryState(b[0]), core.PartitionID(binary.BigEndian.Uint64(b[1:]))
	n.partition = topicPartition{core.TopicID(b[9:25]), int32(binary.BigEndian.Uint32(b[25:]))}
	n.leaderEpoch = core.LeaderEpoch(binary.BigEndian.Uint32(b[29:]))
	n.epoch, n.offset = int64(binary.BigEndian.Uint64(b[33:])), int64(binary.BigEndian.Uint64(b[41:]))
	n.lastEpoch, n.metadata = int32(binary.BigEndian.Uint32(b[49:])), string(b[indexEntryBytes:])
	if n.lastEpoch == storedReset {
		n.lastEpoch, n.reset = -1, true
	}
	if n.state == storedUncertain {
		n.state, n.uncertain = entryDeferred, true
	}
	return id, n
}

// indexOperationBytes returns the size of the first operation, or 0 if it is invalid.
func indexOperationBytes(b []byte) int {
	if b[0] >= indexModeFlag && indexMode(b[0]-indexModeFlag) <= indexComplete {
		return 1
	}
	if entryState(b[0]) <= storedUncertain && len(b) >= indexEntryBytes {
		if size := indexEntryBytes + int(binary.BigEndian.Uint16(b[indexEntryBytes-2:])); size <= len(b) {
			return size
		}
	}
	return 0
}

// log replaces the unlogged operations with a longer list, and schedules a frame for them.
func (x *offsetIndex) log(unlogged []byte) {
	if c := x.group.coordinator; len(x.unlogged) == 0 {
		c.dirtyIndexes = append(c.dirtyIndexes, x)
		c.scheduleFlush()
	}
	x.unlogged = unlogged
}

// flushIndexes appends the unlogged operations. Their groups' records must be in the log.
func (c *Coordinator) flushIndexes() error {
	m := c.shard()
	for {
		c.dirtyIndexes = core.ShrinkSlice(slices.DeleteFunc(c.dirtyIndexes,
			func(x *offsetIndex) bool { return len(x.unlogged) == 0 }))
		if len(c.dirtyIndexes) == 0 {
			return nil
		}
		m.payload = append(m.payload[:0], groupFrameVersion)
		var sizes []int
		for i := 0; i < len(c.dirtyIndexes) && len(m.payload) < groupFrameBytesMax; i++ {
			x, size := c.dirtyIndexes[i], 0
			for size < len(x.unlogged) && len(m.payload)+size < groupFrameBytesMax {
				size += indexOperationBytes(x.unlogged[size:])
			}
			m.payload = appendGroupEntry(m.payload, groupEntryIndex, x.group.Name, x.unlogged[:size])
			sizes = append(sizes, size)
		}
		index, err := c.partition.Replica.AppendControl(format.FrameState, m.payload, core.DurabilitySync)
		if err != nil {
			return err
		}
		for i, size := range sizes {
			x := c.dirtyIndexes[i]
			if x.unlogged, x.group.stored = x.unlogged[size:], index; len(x.unlogged) == 0 {
				x.unlogged = nil
			}
		}
	}
}

// replayIndex applies the body of a groupEntryIndex.
func (c *Coordinator) replayIndex(name string, b []byte) error {
	e := c.ByName[name]
	for e != nil && len(b) > 0 { // corruption may have destroyed the group's record
		size := indexOperationBytes(b)
		switch size {
		case 0:
			return fmt.Errorf("the stored offset index of group %s is corrupt", core.Quote(name))
		case 1:
			e.openIndex().applyMode(indexMode(b[0] - indexModeFlag))
		default:
			id, n := parseIndexEntry(b[:size])
			if n.state == entryDeferred || e.index.on() {
				e.openIndex().apply(id, n)
			} else if e.index != nil { // a gap may have hidden the start of the index
				e.index.apply(id, indexEntry{})
			}
		}
		b = b[size:]
	}
	return nil
}

// appendState appends a groupEntryIndex that recreates the index.
func (x *offsetIndex) appendState(b []byte) []byte {
	body := appendIndexMode(make([]byte, 0, x.bytes), x.mode)
	for _, id := range x.sortedIDs() {
		body = x.entries[id].appendTo(body, id)
	}
	return appendGroupEntry(b, groupEntryIndex, x.group.Name, body)
}

// resetIndexes is called when the log may have lost changes to the indexes. It keeps only the deferred commits,
// which are stored nowhere else. Their epochs keep them from overwriting later commits.
func (c *Coordinator) resetIndexes() {
	for _, e := range c.ByName {
		if !e.usedTopics.HasAll() { // a lost record may have added a topic
			e.usedTopics = mail.TopicFilter{}
			e.record = e.AppendRecord(nil)
		}
		x := e.index
		if x == nil {
			continue
		}
		x.mode = min(x.mode, indexPartial)
		for id, n := range x.entries { // the order doesn't matter
			if n.state == entryDeferred {
				n.uncertain = true
			} else {
				x.apply(id, indexEntry{})
			}
		}
	}
}

// ReplayGap implements port.GapWatcher.
func (c *Coordinator) ReplayGap(*format.FrameHeader) { c.resetIndexes() }

// Recovered implements port.GapWatcher.
func (c *Coordinator) Recovered(tailLost bool) (incomplete bool) {
	if tailLost {
		c.resetIndexes()
	}
	return false
}
