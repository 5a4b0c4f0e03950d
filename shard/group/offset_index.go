package group

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

// offsetIndex lists the partitions in which a Kafka group has an offset. It also has a copy of each offset
// whose partition can be offline while the coordinator is up (ADR 17).
//
// Invariants: a Kafka commit or a seek is acknowledged only after the index durably reflects it. SDK consumers
// commit without the coordinator, so the index is off while the group has any. It then has only deferred
// entries.
type offsetIndex struct {
	mode    indexMode
	entries map[core.PartitionID]*indexEntry
	bytes   int // in Coordinator.indexBytes

	// changes counts the changes. A partition's response may be outdated if its entry has changed since the
	// request was sent. removedAt applies to all partitions without an entry.
	changes, removedAt uint64
	overflowed         bool // an entry didn't fit since the last search for offsets began

	unlogged []byte // operations for the next frame

	group     *groupState
	timer     port.Timer    // starts the next refresh
	refreshAt int64         // when the timer fires
	refresh   *indexRefresh // nil unless one is running
	viewEpoch uint64        // of the last refresh
	outcomes  outcomePoll
}

// indexMode says what the absence of an entry means. The values are stored.
type indexMode uint8

const (
	indexOff      indexMode = iota
	indexPartial            // the group may have offsets without an entry
	indexComplete           // a partition without an entry has no offset
)

// entryState says where an offset is stored. The values are stored.
type entryState uint8

const (
	entryAbsent   entryState = iota // there is no offset
	entryListed                     // only in the partition
	entryCopied                     // in the partition and in the entry
	entryDeferred                   // the coordinator has accepted a commit that the partition doesn't have yet
	entryStaged                     // it depends on a transaction, and the entry's metadata is a progress.StagedReport
	entryDecided                    // in the entry, and in the partition once that has the transaction's marker
)

// indexedOffset is the part of an entry whose changes must be logged.
type indexedOffset struct {
	state     entryState
	offset    int64
	lastEpoch int32
	metadata  string
	reset     bool // the deferred commit is a progress.OffsetReset
}

type indexEntry struct {
	indexedOffset
	partition   topicPartition
	epoch       int64            // of the latest write
	leaderEpoch core.LeaderEpoch // of the partition, when the entry was logged
	uncertain   bool             // the commit is deferred, and the log may have lost a later one

	changedAt uint64 // see offsetIndex.changes
	reachable bool   // the partition has responded since the commit was deferred
}

const (
	// indexBytesMax limits a coordinator's indexes to the room that the groups leave in a state file. An
	// index that can't grow becomes partial.
	indexBytesMax = core.StateOwnerBytesMax - core.GroupsBytesMax - 4*core.GroupRecordBytesMax

	// These estimate the heap of both of a leader's instances.
	memoryPerIndexByte = 6
	indexMemoryBytes   = 500
)

// outdated reports whether the partition may have lost its history, and with it the entry's offset.
func (n *indexEntry) outdated(p *core.TopicPartition) bool {
	return p.LeaderEpoch-n.leaderEpoch >= core.LeaderEpochGap/2
}

func (x *offsetIndex) on() bool       { return x != nil && x.mode != indexOff }
func (x *offsetIndex) complete() bool { return x != nil && x.mode == indexComplete }

// entry returns a partition's entry, or nil. The index may be nil.
func (x *offsetIndex) entry(id core.PartitionID) *indexEntry {
	if x == nil {
		return nil
	}
	return x.entries[id]
}

// deferred returns a partition's entry if it has a commit to forward, and otherwise nil.
func (x *offsetIndex) deferred(p *core.TopicPartition) *indexEntry {
	if n := x.entry(p.ID); n != nil && n.state == entryDeferred {
		return n
	}
	return nil
}

func (x *offsetIndex) hasDeferred() bool {
	if x == nil {
		return false
	}
	for _, n := range x.entries { // the order doesn't matter
		if n.state == entryDeferred {
			return true
		}
	}
	return false
}

func (x *offsetIndex) sortedIDs() []core.PartitionID { return slices.Sorted(maps.Keys(x.entries)) }

func (x *offsetIndex) changedSince(id core.PartitionID, changes uint64) bool {
	if n := x.entries[id]; n != nil {
		return n.changedAt > changes
	}
	return x.removedAt > changes
}

// hasOnlyKafkaMembers may return false after a failover, until each member has sent a heartbeat.
func (g *Group) hasOnlyKafkaMembers() bool {
	return g.classic != nil || !slices.ContainsFunc(g.Members, func(m *Member) bool { return m.consumer == nil })
}

// startIndex turns the group's index on, if it can have one.
func (e *groupState) startIndex() {
	c := e.coordinator
	if e.index.on() || e.Kind != Stream || !c.shard().IndexesOffsets() {
		return
	}
	mode := indexPartial
	if e.hasNoOffsets {
		mode = indexComplete
	}
	e.hasNoOffsets = false
	if !e.hasOnlyKafkaMembers() || e.index == nil && !c.reserveIndex(e.emptyIndexBytes()) {
		return
	}
	if e.record == nil {
		c.Changed(e) // the record must come first in the log
	}
	e.openIndex().setMode(mode)
	if mode == indexPartial {
		e.index.scheduleRefresh(refreshDelay)
	}
}

// startIndexIfKafka starts the index if Kafka clients seem to use the group. An empty group's record doesn't
// name the consumer protocol, but Kafka commits leave a high epoch. A native commit corrects a wrong guess.
func (e *groupState) startIndexIfKafka() {
	usedByKafka := e.classic != nil || e.LastEpoch >= commitEpochsReserved && !e.hadNativeMember
	if len(e.Members) > 0 || usedByKafka && e.index == nil {
		e.startIndex()
	}
}

// stopIndex turns the index off before an SDK consumer can commit.
func (e *groupState) stopIndex() {
	e.hasNoOffsets = false
	if e.index.on() {
		e.index.stopRefresh()
		e.index.setMode(indexOff)
		if len(e.index.entries) > 0 {
			e.index.scheduleRefresh(refreshDelay)
		}
	}
}

// openIndex returns the group's index, and creates it on first use.
func (e *groupState) openIndex() *offsetIndex {
	if e.index == nil {
		e.index = &offsetIndex{group: e}
		e.index.grow(e.emptyIndexBytes())
		e.coordinator.indexes++
	}
	return e.index
}

// dropIndex releases the index of a deleted group.
func (e *groupState) dropIndex() {
	if x := e.index; x != nil {
		x.stopRefresh()
		x.grow(-x.bytes)
		x.unlogged, e.index = nil, nil
		e.coordinator.indexes--
	}
}

func (x *offsetIndex) grow(bytes int) {
	x.bytes += bytes
	x.group.coordinator.indexBytes += bytes
}

// reserveIndex reports whether the indexes may grow. New groups matter more, so the indexes of all
// coordinators together must leave most of the free memory to them.
func (c *Coordinator) reserveIndex(bytes int) bool {
	if bytes <= 0 {
		return true
	}
	room := c.partition.StateRoom(ledger.Groups, ledger.NewState) / (2 * len(c.partition.Topic.Partitions))
	if c.indexBytes+bytes > indexBytesMax || (c.indexBytes+bytes)*memoryPerIndexByte > room {
		return false
	}
	c.shard().Ledger.Add(ledger.Groups, bytes*memoryPerIndexByte)
	return true
}

func (x *offsetIndex) setMode(mode indexMode) {
	x.applyMode(mode)
	x.log(appendIndexMode(x.unlogged, mode))
}

func (x *offsetIndex) applyMode(mode indexMode) {
	if x.mode == indexOff {
		x.changes++
		x.removedAt = x.changes
	}
	if x.mode = mode; mode != indexOff {
		return
	}
	for id, n := range x.entries { // the order doesn't matter
		if n.state != entryDeferred {
			x.apply(id, indexEntry{})
		}
	}
}

// put replaces a partition's entry. It returns false, and changes nothing, if there is no room.
func (x *offsetIndex) put(id core.PartitionID, n indexEntry) bool {
	var old indexEntry
	if known := x.entries[id]; known != nil {
		old = *known
	}
	if !x.group.coordinator.reserveIndex(n.size() - old.size()) {
		return false
	}
	n.epoch = max(n.epoch, old.epoch)
	x.apply(id, n)
	if n.indexedOffset != old.indexedOffset || n.state == entryDeferred ||
		n.state == entryCopied && n.leaderEpoch != old.leaderEpoch {
		x.log(n.appendTo(x.unlogged, id))
	}
	if old.state == entryDeferred && n.state != entryDeferred {
		x.group.releaseWithheld(old.partition)
	}
	return true
}

// record is like put for a change that the partition has already made. If there is no room,
// it omits the copy, or else the entry.
func (x *offsetIndex) record(id core.PartitionID, n indexEntry) {
	if x.mode == indexOff {
		n = indexEntry{}
	}
	if x.put(id, n) {
		return
	}
	n.indexedOffset = indexedOffset{state: entryListed}
	if x.put(id, n) {
		return
	}
	x.apply(id, indexEntry{}) // earlier responses are outdated
	x.overflowed = true
	if x.complete() {
		x.setMode(indexPartial)
	}
}

func (x *offsetIndex) apply(id core.PartitionID, n indexEntry) {
	x.changes++
	n.changedAt = x.changes
	old := x.entries[id]
	x.grow(n.size())
	if old != nil {
		x.grow(-old.size())
	}
	switch {
	case n.state == entryAbsent:
		x.removedAt = x.changes
		delete(x.entries, id)
		if len(x.entries) == 0 {
			x.entries = nil
		}
	case old != nil:
		*old = n
	case x.entries == nil:
		x.entries = map[core.PartitionID]*indexEntry{id: new(n)}
	default:
		x.entries[id] = new(n)
	}
}
