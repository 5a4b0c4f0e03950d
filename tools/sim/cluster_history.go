package main

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// history records everything that any node has told clients about one partition. It must be
// consistent with a single log. Violations are named as in Jepsen's Kafka workload.
type history struct {
	cluster *cluster
	topic   *clusterTopic
	number  uint32

	at                  map[int64]*sentBatch // by the offset of each record
	end                 int64                // everything below is committed
	trimAsked, trimDone int64
	ackedFrom           int64        // when the newest acknowledged batch was made
	rejectedAt          int64        // when a producer last got STORAGE_FULL
	lastError           *proto.Error // for the report of a run that is stuck

	// The bucket leaves out aborted batches. skipped has the offsets that were left out, and abortable
	// counts the offsets of transactional batches that are not known to be committed.
	skipped   map[int64]bool
	abortable int64

	inspect func(proto.Batch) // checks batches that no writer created
}

// sentBatch is a batch and its reported offset.
type sentBatch struct {
	*attempt
	history *history
	base    int64 // -1 until known
	doubted bool  // some send of it may have been stored
}

// record is a record that was delivered to a consumer.
type record struct {
	offset int64
	key    string
	batch  *sentBatch
}

func (h *history) String() string {
	return fmt.Sprintf("%s/%d (%v, factor %d)", h.topic.name, h.number, h.topic.level,
		h.topic.factor)
}

func (h *history) fail(format string, args ...any) {
	h.cluster.fail("%v: %s", h, fmt.Sprintf(format, args...))
}

// note adds a node's response about the partition to the trace.
func (h *history) note(what string, by *peer, args ...int64) {
	h.cluster.note(h.topic.name+"/"+string(rune('0'+h.number))+" "+what,
		append([]int64{int64(by.node.id)}, args...)...)
}

// strict reports whether all committed data must have survived. Without fsync, a quorum tolerates
// one disk that loses writes.
func (h *history) strict() bool {
	c, t := h.cluster, h.topic
	return t.level == proto.DurabilitySync || !c.plan.diskFaults && !c.plan.fullDisk &&
		(c.losses == 0 || c.losses == 1 && t.factor >= 3 && !t.unclean)
}

// place records that a batch is committed at an offset.
func (h *history) place(b *sentBatch, base int64) {
	if b.refused {
		h.fail("aborted read: %v was refused as not stored, and is at %d", b, base)
	}
	if h.strict() {
		h.placeDurably(b, base)
	}
}

// placeDurably records that a batch is at an offset, and that no fault may remove it.
func (h *history) placeDurably(b *sentBatch, base int64) {
	if b.base == base {
		return
	}
	if b.base >= 0 {
		h.fail("duplicate: %v is at %d and at %d", b, b.base, base)
	}
	for offset := base; offset < base+b.span; offset++ {
		if other := h.at[offset]; other != nil {
			h.fail("inconsistent offsets: %d holds %v and held %v", offset, b, other)
		}
		if h.skipped[offset] {
			h.fail("lost: %v is at %d, and that offset was left out as aborted", b, offset)
		}
		h.at[offset] = b
	}
	b.base, h.end = base, max(h.end, base+b.span)
}

// latest checks the log end offset reported by a node. known was committed before the request was
// sent.
func (h *history) latest(n *node, offset, known int64) {
	if offset < known && h.strict() {
		h.fail("stale read: %v says that it ends at %d, and %d was committed before", n, offset,
			known)
	}
	h.end = max(h.end, offset)
}

// starts checks the log start offset reported by a node.
func (h *history) starts(offset int64) {
	if offset > h.trimAsked && !h.topic.forgets && !h.topic.compacted {
		h.fail("lost: it starts at %d, and trims asked for %d at most", offset, h.trimAsked)
	}
}

// skip records that a consumer or an object has no batch for a range of offsets, and reports whether
// compaction or aborted transactions can explain that.
func (h *history) skip(from, to int64) bool {
	for offset := from; offset < to && !h.topic.compacted; offset++ {
		if h.skipped == nil {
			h.skipped = map[int64]bool{}
		}
		if h.skipped[offset] = true; h.at[offset] != nil || int64(len(h.skipped)) > h.abortable {
			return false
		}
	}
	return true
}

// eachBatch calls do for each batch in a response.
func (h *history) eachBatch(b []byte, do func(proto.Batch)) {
	for len(b) > 0 && h.cluster.failed == nil {
		batch, rest, err := proto.NextBatch(b)
		if err == nil {
			err = batch.ValidateCRC()
		}
		if err != nil {
			h.fail("a consumer is given bytes that are no batch: %v", err)
			return
		}
		do(batch)
		b = rest
	}
}

func (h *history) eachRecord(batch proto.Batch, do func(*proto.Record)) {
	it := &h.cluster.iterator
	err := it.Reset(batch, 64<<20)
	for err == nil && it.Next() {
		do(it.Record())
	}
	if err != nil || it.Err() != nil {
		h.fail("the batch at %d cannot be opened: %v %v", batch.BaseOffset(), err, it.Err())
	}
}

// shown checks a batch delivered to a consumer. Compaction and leases may omit records.
func (h *history) shown(batch proto.Batch) (records []record) {
	if h.inspect != nil {
		h.inspect(batch)
		return nil
	}
	h.cluster.counts.shown++
	var b *sentBatch
	h.eachRecord(batch, func(r *proto.Record) {
		b = h.cluster.batches[int64(binary.BigEndian.Uint64(r.Value))]
		records = append(records, record{r.Offset, string(r.Key), b})
	})
	switch {
	case len(records) == 0:
	case b == nil || b.history != h || int64(len(records)) == b.span && !b.same(batch):
		h.fail("the batch at %d was never sent to it", batch.BaseOffset())
	default:
		h.place(b, batch.BaseOffset())
	}
	return records
}

// audit compares a full read of the log, from start, with all earlier responses.
func (h *history) audit(start int64, records []record) {
	type source struct {
		producer int64
		wire     *wire // without a producer id, order is kept on each connection
	}
	last, newest := map[source]record{}, map[string]int64{}
	times := map[*sentBatch]int64{}
	for _, r := range records {
		from := source{producer: r.batch.producer}
		if from.producer < 0 {
			from.wire = r.batch.wire
		}
		if times[r.batch]++; times[r.batch] > r.batch.span {
			h.fail("duplicate: %v comes again at %d", r.batch, r.offset)
		}
		if before, ok := last[from]; ok && r.batch.number < before.batch.number {
			h.fail("reordered: %v at %d was sent before %v at %d", r.batch, r.offset, before.batch,
				before.offset)
		}
		last[from], newest[r.key] = r, r.offset+1
	}
	if !h.strict() {
		return
	}
	if start < h.trimDone {
		h.fail("it starts at %d, and a trim to %d was acknowledged", start, h.trimDone)
	}
	for _, offset := range slices.Sorted(maps.Keys(h.at)) {
		switch b := h.at[offset]; {
		case h.topic.compacted && offset == b.base:
			h.eachRecord(b.batch, func(r *proto.Record) {
				if at := b.base + r.Offset - b.batch.BaseOffset(); newest[string(r.Key)] <= at {
					h.fail("lost: record %d, and no later one has its key", at)
				}
			})
		case !h.topic.compacted && offset >= start && times[b] == 0:
			h.fail("lost: %v at %d", b, offset)
		}
	}
}
