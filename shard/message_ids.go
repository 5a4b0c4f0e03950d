package shard

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/dedup"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// idMemoryBytes is the approximate memory that one ID uses in a table.
	idMemoryBytes = 80
	// idStateEnd limits the size of a state snapshot that includes IDs. It leaves room for the log
	// entries that are sent to another replica along with the snapshot.
	idStateEnd = core.StateOwnerBytesMax - 2<<20
	// idSweepInterval is how often the IDs of idle partitions are checked for expiry.
	idSweepInterval = int64(time.Second)
)

// idBudget counts the message IDs that a shard's partitions remember: those found by the last
// sweep, plus those admitted since.
type idBudget struct {
	inUse   atomic.Bool // a partition may have IDs; concurrent recoveries set it
	usage   dedup.Usage
	sweepAt int64 // monotonic
}

// messageIDs is the port.Part that appends batches with attributes, dropping duplicate IDs.
type messageIDs struct {
	partition *port.Partition
	budget    *idBudget
	table     *dedup.Table
	// On a single broker, a partition's committed state and the copy of it that serves requests
	// share one table. This field is set in the committed state once that copy exists. The copy
	// adds IDs to the table before they are committed, so only the IDs at offsets below
	// AttributesEnd count as committed.
	shared  bool
	records *proto.RecordIterator // for excerpts: concurrent recoveries cannot share the shard's
}

func (d *messageIDs) window() time.Duration {
	if t := d.partition.Topic; t.HonorsAttributes() {
		return t.Config.Message.DedupWindow
	}
	return 0
}

// evictExpired drops the IDs that have left the window, and returns how many remain.
func (d *messageIDs) evictExpired() int {
	if d.table.Len() > 0 {
		m, window := d.partition.Shard, int64(d.window())
		d.table.Evict(func(at int64) bool { return window == 0 || m.Age(at) >= window })
	}
	return d.table.Len()
}

// shareTable shares the committed state's table with the copy of the state that serves requests. It
// first drops the IDs that an earlier copy added but did not commit. A cluster node cannot share
// the table, because the uncommitted batches of a former leader may still be committed later.
func (d *messageIDs) shareTable(with *messageIDs) {
	d.table.Truncate(d.partition.AttributesEnd)
	d.shared, with.table, with.partition.AttributesEnd = true, d.table, d.partition.AttributesEnd
}

// sweep calls evictExpired and adds the remaining IDs to the budget. A shared table is counted
// once.
func (d *messageIDs) sweep() {
	if n := d.evictExpired(); n > 0 && !d.shared {
		d.budget.usage.Add(d.partition.Topic.ID, n)
	}
}

// copies returns how many copies of an ID a leader keeps. In a cluster, the committed state holds a
// second one.
func (d *messageIDs) copies() int {
	if d.partition.Shard.Options.Cluster != nil {
		return 2
	}
	return 1
}

// append is like Replica.Append, but drops duplicate messages and returns them. Their originals are
// earlier in the log, so the ack for this batch also confirms that the originals are stored.
func (d *messageIDs) append(batch proto.Batch, e *segment.Entry) (core.Offset,
	[]proto.DuplicateRecord, error) {
	p := d.partition
	if !batch.HasAttributes() {
		base, err := p.Replica.Append(batch, e)
		return base, nil, err
	}
	base, before := p.Replica.LogEndOffset(), d.evictExpired()
	found, err := d.admit(batch, base)
	if err == nil {
		err = d.appendWithout(batch, e, found)
	}
	if err != nil {
		d.table.Truncate(base)
		return 0, nil, err
	}
	p.AttributesEnd = p.Replica.LogEndOffset()
	p.Stats.Deduplicated += int64(len(found))
	d.budget.usage.Add(p.Topic.ID, (d.table.Len()-before)*d.copies())
	d.budget.inUse.Store(true)
	return base, found, nil
}

func (d *messageIDs) admit(batch proto.Batch, base core.Offset) ([]proto.DuplicateRecord, error) {
	if d.window() == 0 {
		return nil, nil
	}
	p, m := d.partition, d.partition.Shard
	room := d.budget.usage.Available(p.Topic.ID, int(m.Options.MemoryBytes/idMemoryBytes)) / d.copies()
	found, ok := d.table.Admit(&m.Records, dedup.Admission{Batch: batch, Base: base, Time: m.Stamp,
		Capacity: room})
	if !ok {
		err := proto.CodeOverloaded.Errorf(
			"deduplication memory is full: partition %d of topic %s tracks %d message IDs (the limit is %d), and the topic's share of memory has room for %d more; send more slowly, shorten dedup.window.ms, add partitions or raise memory.limit",
			p.Number, p.Topic.Name, d.table.Len(), core.IDsPerPartitionMax, room)
		err.Limit = uint64(min(max(1, d.table.Len()+room), core.IDsPerPartitionMax))
		return nil, err
	}
	return found, nil
}

// appendWithout removes the duplicates in place and appends the batch. A rejected batch is
// restored, because it may be delayed and retried.
func (d *messageIDs) appendWithout(batch proto.Batch, e *segment.Entry,
	duplicates []proto.DuplicateRecord) error {
	var overwritten []byte
	if len(duplicates) > 0 {
		cut := dedup.WithoutDuplicates(batch, duplicates)
		overwritten = append(overwritten, batch...)
		e.Bytes, e.RecordsCRC = uint32(copy(batch, cut)), cut.RecordsCRC()
		if e.MaxTimestamp = cut.MaxTimestamp(); cut.Count() == 0 {
			e.MaxTimestamp = format.TimestampNone
		}
	}
	_, err := d.partition.Replica.Append(batch[:e.Bytes], e)
	if err != nil {
		copy(batch, overwritten)
	}
	return err
}

// originalDuplicates is for a batch that a producer has retried. It returns the duplicate messages
// that append dropped when the batch was first stored.
func (d *messageIDs) originalDuplicates(batch proto.Batch, base core.Offset) []proto.DuplicateRecord {
	if !batch.HasAttributes() {
		return nil
	}
	return d.table.Duplicates(&d.partition.Shard.Records, batch, base)
}

// appendExcerpt appends a batch's IDs, preceded by their length. See port.NextBatchExcerpt.
func (d *messageIDs) appendExcerpt(b []byte, batch proto.Batch) []byte {
	b = append(b, 0, 0, 0, 0)
	if d.shared || d.window() == 0 {
		return b
	}
	if d.records == nil {
		d.records = new(proto.RecordIterator)
	}
	start := len(b)
	b = dedup.AppendExcerpt(b, d.records, batch)
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}

// Replay remembers the IDs in a data frame.
func (d *messageIDs) Replay(h *format.FrameHeader, excerpt []byte) error {
	for len(excerpt) > 0 {
		batch, ids, rest := port.NextBatchExcerpt(excerpt)
		if excerpt = rest; batch.HasAttributes() {
			d.partition.AttributesEnd = core.Offset(batch.NextOffset())
			d.budget.inUse.Store(true)
			// A transaction may have IDs only while deduplication is off, and may have been aborted.
			if d.partition.Transactions == nil || !core.ProducerID(batch.ProducerID()).Transactional() {
				d.table.Replay(ids, h.AppendTime)
			}
		}
	}
	return nil
}

// Start does nothing, because the shard's sweep expires the IDs.
func (d *messageIDs) Start() {}

// Stop does nothing, because no request waits for the table.
func (d *messageIDs) Stop(*proto.Error) {}

// AppendState appends the offset after the last batch with attributes (i64), then the table. This
// is the last section of the state, so it may use all the space left by the sections already in b.
func (d *messageIDs) AppendState(b []byte) []byte {
	if d.partition.AttributesEnd == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint64(b, uint64(d.partition.AttributesEnd))
	b, missing := d.table.AppendSnapshot(b, d.partition.AttributesEnd, idStateEnd-len(b))
	if p := d.partition; missing > 0 {
		p.Shard.Ports.Log.Warn("cannot save a partition's oldest deduplication IDs because its group state is too large; a restart or leader change will lose those IDs",
			"topic", p.Topic.Name, "partition", p.Number, "ids", missing)
	}
	return b
}

// Restore loads the output of AppendState.
func (d *messageIDs) Restore(state []byte) error {
	if len(state) < 8 {
		return errors.New("the stored deduplication state is truncated")
	}
	d.partition.AttributesEnd = core.Offset(binary.BigEndian.Uint64(state))
	d.budget.inUse.Store(true)
	return d.table.Restore(state[8:])
}
