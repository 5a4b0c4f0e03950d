package producer

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/dedup"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// idMemoryBytes is the approximate memory that one ID uses in a table.
	idMemoryBytes = 80
	// idStateEnd limits the size of a state snapshot that includes IDs. It leaves room for the log
	// entries that are sent to another replica along with the snapshot.
	idStateEnd = core.StateOwnerBytesMax - 2<<20
	// idsPerStep is how many expired IDs are removed at a time.
	idsPerStep = 512
)

// IDs is the port.Part that appends batches with attributes, dropping duplicate IDs.
type IDs struct {
	partition *port.Partition
	// usage counts the IDs of all of the shard's partitions: those found by the last CountMemory, plus
	// those admitted since.
	usage *ledger.IDUsage
	table *dedup.Table
	// On a single broker, a partition's committed state and the copy of it that serves requests
	// share one table. This field is set in the committed state once that copy exists. The copy
	// adds IDs to the table before they are committed, so only the IDs at offsets below
	// AttributesEnd count as committed.
	shared  bool
	records *proto.RecordIterator // for excerpts: concurrent recoveries cannot share the shard's
	expired func(time int64) bool // hasExpired, bound once to avoid allocations
}

// NewIDs returns a partition's empty table of IDs.
func NewIDs(p *port.Partition, usage *ledger.IDUsage) IDs {
	return IDs{partition: p, usage: usage, table: new(dedup.Table)}
}

// DedupWindow returns how long a topic remembers message IDs. It is 0 if the topic ignores them.
func DedupWindow(t *core.Topic) time.Duration {
	if t.HonorsAttributes() {
		return t.Config.Message.DedupWindow
	}
	return 0
}

// Len returns the number of IDs.
func (d *IDs) Len() int { return d.table.Len() }

// Find returns the offset of the message with an ID, if that is still within the window.
func (d *IDs) Find(id []byte) (offset int64, known bool) {
	d.Expire()
	return d.table.Find(id)
}

// Expire forgets the IDs that have left the window, and frees the memory of some. It reports whether
// another call would free more.
func (d *IDs) Expire() (more bool) { return d.expire(idsPerStep) }

func (d *IDs) expire(limit int) (more bool) {
	if d.expired == nil && d.Len() > 0 {
		d.expired = d.hasExpired
	}
	return d.table.Evict(d.expired, limit)
}

// hasExpired errs toward forgetting an ID, because an ID that outlives its window drops a new message.
func (d *IDs) hasExpired(time int64) bool {
	window := int64(DedupWindow(d.partition.Topic))
	return window == 0 || d.partition.Shard.AgeMax(time) >= window
}

// ShareTable shares the committed state's table with the copy of the state that serves requests. It
// first drops the IDs that an earlier copy added but did not commit. A cluster node cannot share
// the table, because the uncommitted batches of a former leader may still be committed later.
func (d *IDs) ShareTable(with *IDs) {
	d.table.Truncate(d.partition.AttributesEnd)
	d.shared, with.table, with.partition.AttributesEnd = true, d.table, d.partition.AttributesEnd
}

// CloneFrom implements port.Cloner.
func (d *IDs) CloneFrom(committed port.Part) {
	from := committed.(*IDs)
	d.table, d.partition.AttributesEnd = from.table.Fork(), from.partition.AttributesEnd
}

// CountMemory adds the IDs to the shard's usage. A shared table is counted once.
func (d *IDs) CountMemory(to *ledger.Usage) {
	if n := d.Len(); n > 0 && !d.shared {
		d.usage.Count(d.partition.Topic.ID, n)
		to[ledger.MessageIDs] += n * d.copies() * idMemoryBytes
		d.partition.Shard.TrackMemory() // they expire without a change to the log
	}
}

// copies returns how many copies of an ID a leader keeps. In a cluster, the committed state holds a
// second one.
func (d *IDs) copies() int {
	if d.partition.Shard.Options.Cluster != nil {
		return 2
	}
	return 1
}

// Append is like Replica.Append, but sets b.Base. It drops duplicate messages, and lists them in
// b.Dropped. Their originals are earlier in the log, so the ack for this batch also confirms that the
// originals are stored.
func (d *IDs) Append(batch proto.Batch, e *segment.Entry, b *port.Batch) (err error) {
	p := d.partition
	if !batch.HasAttributes() {
		b.Base, err = p.Replica.Append(batch, e)
		return err
	}
	b.Base = p.Replica.LogEndOffset()
	d.expire(idsPerStep + int(batch.Count())) // enough to make room for the batch
	before := d.Len()
	if b.Source == port.FromMirror {
		err = d.appendMirrored(batch, e)
	} else if b.Dropped, err = d.admit(batch, b.Base); err == nil {
		err = d.appendWithout(batch, e, b.Dropped)
	}
	if err != nil {
		d.table.Truncate(b.Base)
		return err
	}
	p.AttributesEnd = p.Replica.LogEndOffset()
	p.Stats.Deduplicated += int64(len(b.Dropped))
	added := (d.table.Len() - before) * d.copies()
	d.usage.Add(p.Topic.ID, added)
	p.Shard.Ledger.Add(ledger.MessageIDs, added*idMemoryBytes)
	p.Shard.TrackMemory()
	return nil
}

// appendMirrored drops no messages, because the source has stored them all. It remembers their IDs
// as a follower does, so that deduplication continues after a promotion.
func (d *IDs) appendMirrored(batch proto.Batch, e *segment.Entry) error {
	p := d.partition
	var ids []byte
	if DedupWindow(p.Topic) > 0 {
		ids = dedup.AppendExcerpt(nil, &p.Shard.Records, batch)
	}
	_, err := p.Replica.Append(batch, e)
	if err == nil {
		d.table.Replay(ids, p.Shard.Stamp)
	}
	return err
}

func (d *IDs) admit(batch proto.Batch, base core.Offset) ([]proto.DuplicateRecord, error) {
	if DedupWindow(d.partition.Topic) == 0 {
		return nil, nil
	}
	p, m := d.partition, d.partition.Shard
	class := ledger.NewState.Holding(d.table.Len() * d.copies() * idMemoryBytes)
	free := p.StateRoom(ledger.MessageIDs, class) / idMemoryBytes
	room := min(d.usage.Available(p.Topic.ID, int(m.Options.NodeMemoryBytes()/idMemoryBytes)), max(0, free)) / d.copies()
	found, ok := d.table.Admit(&m.Records, dedup.Admission{Batch: batch, Base: base, Time: m.Stamp,
		Capacity: room})
	if !ok {
		var full core.NodeID
		if room < int(batch.Count()) { // otherwise it is the partition's limit
			full = p.RejectState(ledger.MessageIDs, int(batch.Count())*d.copies()*idMemoryBytes, class)
		}
		err := proto.CodeOverloaded.Errorf(
			"deduplication memory is full: partition %d of topic %s tracks %d message IDs (the limit is %d), and the topic's share of memory has room for %d more; send more slowly, shorten dedup.window.ms, add partitions or raise memory.limit%s",
			p.Number, p.Topic.Name, d.table.Len(), core.IDsPerPartitionMax, room, ledger.OnNode(full))
		err.Limit = uint64(min(max(1, d.table.Len()+room), core.IDsPerPartitionMax))
		return nil, err
	}
	return found, nil
}

// appendWithout removes the duplicates in place and appends the batch. A rejected batch is
// restored, because it may be delayed and retried.
func (d *IDs) appendWithout(batch proto.Batch, e *segment.Entry,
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

// OriginalDuplicates is for a batch that a producer has retried. It returns the duplicate messages
// that Append dropped when the batch was first stored.
func (d *IDs) OriginalDuplicates(batch proto.Batch, base core.Offset) []proto.DuplicateRecord {
	if !batch.HasAttributes() {
		return nil
	}
	return d.table.Duplicates(&d.partition.Shard.Records, batch, base)
}

// AppendExcerpt appends a batch's IDs, preceded by their length. See port.NextBatchExcerpt.
func (d *IDs) AppendExcerpt(b []byte, batch proto.Batch) []byte {
	b = append(b, 0, 0, 0, 0)
	if d.shared || DedupWindow(d.partition.Topic) == 0 {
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
func (d *IDs) Replay(h *format.FrameHeader, excerpt []byte) error {
	for len(excerpt) > 0 {
		batch, ids, rest := port.NextBatchExcerpt(excerpt)
		if excerpt = rest; batch.HasAttributes() {
			d.partition.AttributesEnd = core.Offset(batch.NextOffset())
			// A transaction may have IDs only while deduplication is off, and may have been aborted.
			if d.partition.Transactions == nil || !core.ProducerID(batch.ProducerID()).Transactional() {
				d.table.Replay(ids, h.AppendTime)
			}
		}
	}
	return nil
}

// Start does nothing, because the shard calls Expire.
func (d *IDs) Start() {}

// Stop does nothing, because no request waits for the table.
func (d *IDs) Stop(*proto.Error) {}

// AppendState appends the offset after the last batch with attributes (i64), then the table. This
// is the last section of the state, so it may use all the space left by the sections already in b.
func (d *IDs) AppendState(b []byte) []byte {
	if d.partition.AttributesEnd == 0 {
		return b
	}
	return d.encoder(d.table)(b)
}

// StateMemory implements port.Freezer.
func (d *IDs) StateMemory() int { return d.Len() * idMemoryBytes }

// Freeze implements port.Freezer.
func (d *IDs) Freeze() func([]byte) []byte {
	if d.partition.AttributesEnd == 0 {
		return func(b []byte) []byte { return b }
	}
	return d.encoder(d.table.Freeze(d.partition.AttributesEnd))
}

// encoder returns a function that appends the state. A worker may call it, because it never reads the partition.
func (d *IDs) encoder(table *dedup.Table) func([]byte) []byte {
	p := d.partition
	end, topic, number, log := p.AttributesEnd, p.Topic.Name, p.Number, p.Shard.Ports.Log
	return func(b []byte) []byte {
		b = binary.BigEndian.AppendUint64(b, uint64(end))
		b, missing := table.AppendSnapshot(b, end, idStateEnd-len(b))
		if missing > 0 {
			log.Warn("cannot save a partition's oldest deduplication IDs because its group state is too large; a restart or leader change will lose those IDs",
				"topic", topic, "partition", number, "ids", missing)
		}
		return b
	}
}

// Restore loads the output of AppendState.
func (d *IDs) Restore(state []byte) error {
	if len(state) < 8 {
		return errors.New("the stored deduplication state is truncated")
	}
	d.partition.AttributesEnd = core.Offset(binary.BigEndian.Uint64(state))
	return d.table.Restore(state[8:])
}
