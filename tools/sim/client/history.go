package client

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// History records everything that any node has told clients about one partition. It must be
// consistent with a single log. Violations are named as in Jepsen's Kafka workload.
type History struct {
	Cluster *Cluster
	Ledger  *LedgerLog // a stricter checker that only a single node can have, or nil
	Topic   *Topic
	Number  uint32

	At                  map[int64]*Batch // by the offset of each record
	End                 int64            // everything below is committed
	TrimAsked, TrimDone int64
	AckedFrom           int64        // when the newest acknowledged batch was made
	RejectedAt          int64        // when a producer last got STORAGE_FULL
	LastError           *proto.Error // for the report of a run that is stuck

	// The bucket leaves out aborted batches. skipped has the offsets that were left out, and Skippable
	// counts the offsets that may be, such as those of transactions that are not known to be committed.
	Skipped   map[int64]bool
	Skippable int64

	Inspect func(proto.Batch)                   // checks batches that no writer created
	Sees    func(position int64, b proto.Batch) // if set, it replaces a consumer's checks
}

// Record is a record that was delivered to a consumer.
type Record struct {
	Offset int64
	key    string
	Batch  *Batch
}

func (h *History) String() string {
	return fmt.Sprintf("%s/%d (%v, factor %d)", h.Topic.Name, h.Number, h.Topic.Level,
		h.Topic.Factor)
}

func (h *History) Fail(format string, args ...any) {
	h.Cluster.Fail("%v: %s", h, fmt.Sprintf(format, args...))
}

// note adds a node's response about the partition to the trace.
func (h *History) note(what string, by *Conn, args ...int64) {
	h.Cluster.Note(h.Topic.Name+"/"+string(rune('0'+h.Number))+" "+what,
		append([]int64{int64(by.Node.ID)}, args...)...)
}

// Strict reports whether all committed data must have survived. Without fsync, a quorum tolerates
// one disk that loses writes.
func (h *History) Strict() bool {
	c, t := h.Cluster, h.Topic
	return t.Level == proto.DurabilitySync || !c.Plan.DiskFaults && !c.Plan.FullDisk &&
		(c.Losses == 0 || c.Losses == 1 && t.Factor >= 3 && !t.unclean)
}

// Position records that a batch is committed at an offset.
func (h *History) Position(b *Batch, base int64) {
	if b.Rejected {
		h.Fail("aborted read: %v was refused as not stored, and is at %d", b, base)
	}
	if h.Strict() {
		h.PlaceDurably(b, base)
	}
}

// PlaceDurably records that a batch is at an offset, and that no fault may remove it.
func (h *History) PlaceDurably(b *Batch, base int64) {
	if b.Base == base {
		return
	}
	if b.Base >= 0 {
		h.Fail("duplicate: %v is at %d and at %d", b, b.Base, base)
	}
	for offset := base; offset < base+b.Span; offset++ {
		if other := h.At[offset]; other != nil {
			h.Fail("inconsistent offsets: %d holds %v and held %v", offset, b, other)
		}
		if h.Skipped[offset] {
			h.Fail("lost: %v is at %d, and that offset was left out as aborted", b, offset)
		}
		h.At[offset] = b
	}
	b.Base, h.End = base, max(h.End, base+b.Span)
}

// Latest checks the log end offset reported by a node. known was committed before the request was
// sent.
func (h *History) Latest(n *world.Node, offset, known int64) {
	if offset < known && h.Strict() {
		h.Fail("stale read: %v says that it ends at %d, and %d was committed before", n, offset,
			known)
	}
	h.End = max(h.End, offset)
}

// Starts checks the log start offset reported by a node.
func (h *History) Starts(offset int64) {
	if offset > h.TrimAsked && !h.Topic.Expires && !h.Topic.Compacted {
		h.Fail("lost: it starts at %d, and trims asked for %d at most", offset, h.TrimAsked)
	}
}

// Skip records that a consumer or an object has no batch for a range of offsets, and reports whether
// compaction or aborted transactions can explain that.
func (h *History) Skip(from, to int64) bool {
	for offset := from; offset < to && !h.Topic.Compacted; offset++ {
		if h.Skipped == nil {
			h.Skipped = map[int64]bool{}
		}
		if h.Skipped[offset] = true; h.At[offset] != nil || int64(len(h.Skipped)) > h.Skippable {
			return false
		}
	}
	return true
}

// EachBatch calls do for each batch in a response.
func (h *History) EachBatch(b []byte, do func(proto.Batch)) {
	for len(b) > 0 && h.Cluster.Failed == nil {
		batch, rest, err := proto.NextBatch(b)
		if err == nil {
			err = batch.ValidateCRC()
		}
		if err != nil {
			h.Fail("a consumer is given bytes that are no batch: %v", err)
			return
		}
		do(batch)
		b = rest
	}
}

func (h *History) EachRecord(batch proto.Batch, do func(*proto.Record)) {
	it := &h.Cluster.iterator
	err := it.Reset(batch, 64<<20)
	for err == nil && it.Next() {
		do(it.Record())
	}
	if err != nil || it.Err() != nil {
		h.Fail("the batch at %d cannot be opened: %v %v", batch.BaseOffset(), err, it.Err())
	}
}

// Observed checks a batch delivered to a consumer. Compaction and leases may omit records.
func (h *History) Observed(batch proto.Batch) (records []Record) {
	if h.Inspect != nil {
		h.Inspect(batch)
		return nil
	}
	h.Cluster.Count(CountShown)
	var b *Batch
	h.EachRecord(batch, func(r *proto.Record) {
		b = h.Cluster.Batches[int64(binary.BigEndian.Uint64(r.Value))]
		records = append(records, Record{r.Offset, string(r.Key), b})
	})
	switch {
	case len(records) == 0:
	case b == nil || b.History != h || int64(len(records)) == b.Span && !b.same(batch):
		h.Fail("the batch at %d was never sent to it", batch.BaseOffset())
	default:
		h.Position(b, batch.BaseOffset())
	}
	return records
}

// Audit compares a full read of the log, from start, with all earlier responses.
func (h *History) Audit(start int64, records []Record) {
	type source struct {
		producer int64
		wire     *world.Wire // without a producer id, order is kept on each connection
	}
	last, newest := map[source]Record{}, map[string]int64{}
	times := map[*Batch]int64{}
	for _, r := range records {
		from := source{producer: r.Batch.Producer}
		if from.producer < 0 {
			from.wire = r.Batch.Wire
		}
		if times[r.Batch]++; times[r.Batch] > r.Batch.Span {
			h.Fail("duplicate: %v comes again at %d", r.Batch, r.Offset)
		}
		if before, ok := last[from]; ok && r.Batch.Number < before.Batch.Number {
			h.Fail("reordered: %v at %d was sent before %v at %d", r.Batch, r.Offset, before.Batch,
				before.Offset)
		}
		last[from], newest[r.key] = r, r.Offset+1
	}
	if !h.Strict() {
		return
	}
	if start < h.TrimDone {
		h.Fail("it starts at %d, and a trim to %d was acknowledged", start, h.TrimDone)
	}
	for _, offset := range slices.Sorted(maps.Keys(h.At)) {
		switch b := h.At[offset]; {
		case h.Topic.Compacted && offset == b.Base:
			h.EachRecord(b.Data, func(r *proto.Record) {
				if at := b.Base + r.Offset - b.Data.BaseOffset(); newest[string(r.Key)] <= at {
					h.Fail("lost: record %d, and no later one has its key", at)
				}
			})
		case !h.Topic.Compacted && offset >= start && times[b] == 0:
			h.Fail("lost: %v at %d", b, offset)
		}
	}
}
