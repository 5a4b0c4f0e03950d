package mirror

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// tailRecordsMax is how many of the destination's last records are compared with the source.
	tailRecordsMax = 16
	// tailBatchesMax limits the search for those records among empty batches.
	tailBatchesMax = 64
)

// tail describes the end of a partition at the destination. A source that has lost its newest
// messages gives their offsets to others. The mirror may not be running when that happens, so it
// compares the tail with the source whenever it starts or resumes.
type tail struct {
	topic   string
	records []fingerprint // the last ones, in order
	// The offsets [empty, next) have no records, and next is the end of the log.
	empty, next int64
	// mayExpire is set if the records have attributes, which may include a TTL.
	mayExpire bool

	// The comparison can take several responses.
	compared  int64 // the source's log has been compared below this offset
	lastSeen  bool  // a committed batch of the source has had the last record's offset
	lastEqual bool  // the last record is also the source's last one below next
}

// fingerprint identifies the content of a record.
type fingerprint struct {
	offset int64
	hash   uint64
}

var fingerprintSeed = maphash.MakeSeed()

func fingerprintOf(r *proto.Record) fingerprint {
	var h maphash.Hash
	h.SetSeed(fingerprintSeed)
	maphash.WriteComparable(&h, [...]int64{r.Timestamp, int64(len(r.Key)), int64(len(r.Value))})
	h.Write(r.Key)
	h.Write(r.Value)
	for _, header := range r.Headers {
		h.Write(header.Key)
		h.Write(header.Value)
	}
	return fingerprint{r.Offset, h.Sum64()}
}

// eachRecord calls f for the records of a batch. It skips a batch that cannot be decoded, which the
// mirror can still copy.
func eachRecord(b proto.Batch, f func(*proto.Record)) {
	decompressing.Lock()
	defer decompressing.Unlock()
	var it proto.RecordIterator
	for it.Reset(b, core.DecompressedBytesMax); it.Next(); {
		f(it.Record())
	}
}

// readTail reads the destination's tail within the offsets [start, next). It returns nil if there is
// nothing to compare, because an idle source would never send the batch that ends the comparison.
func (m *Mirror) readTail(ctx context.Context, key partitionKey, start, next int64) (*tail, error) {
	t := &tail{topic: key.topic, empty: next, next: next}
	for n := 0; n < tailBatchesMax && t.empty > start; n++ {
		b, err := m.admin.ReadBatch(ctx, key.topic, uint32(key.number), t.empty-1)
		if err != nil {
			return nil, fmt.Errorf("cannot read the destination's last messages: %w", err)
		}
		if b == nil || b.BaseOffset() >= t.empty {
			break // compaction has removed the batch
		}
		if b.Count() == 0 {
			t.empty = max(start, b.BaseOffset())
			continue
		}
		t.mayExpire = b.HasAttributes()
		eachRecord(b, func(r *proto.Record) {
			if r.Offset >= start && r.Offset < next {
				t.records = append(t.records[max(0, len(t.records)+1-tailRecordsMax):], fingerprintOf(r))
			}
		})
		break
	}
	if t.first() == next {
		return nil, nil
	}
	return t, nil
}

// first returns the offset from which the source must be fetched for compare.
func (t *tail) first() int64 {
	if len(t.records) > 0 {
		return max(t.compared, t.records[0].offset)
	}
	return max(t.compared, t.empty)
}

// compareTail compares a response with the partition's tail, and drops the tail once all of it has
// been compared. batches and next are the results of committedBatches for that response.
func (m *Mirror) compareTail(ctx context.Context, p *partition, fetched *kmsg.FetchResponseTopicPartition,
	batches []proto.Batch, next int64) error {
	t := p.tail
	if fetched.HighWatermark < p.next {
		if err := m.checkSourceEnd(ctx, p); err != nil {
			return err
		}
	}
	if err := t.compare(batches, p.topic.lossy.Load()); err != nil {
		return err
	}
	if err := t.compareDropped(droppedBatches(fetched.RecordBatches, next)); err != nil {
		return err
	}
	if t.compared = max(t.compared, next); t.compared < t.next {
		return nil
	}
	if len(t.records) > 0 && !t.lastSeen && !t.mayExpire {
		// The destination's settings can't decide this, because --config may override them.
		ctx, cancel := m.request(ctx)
		defer cancel()
		settings, err := m.source.settings(ctx, p.key.topic)
		if err != nil {
			return err
		}
		if !removesRecords(settings) {
			return diverged(t.topic, "the source has no message at offset %d, but the destination has one", t.last())
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.tail = nil
	return nil
}

// last returns the offset of the last record, or -1.
func (t *tail) last() int64 {
	if len(t.records) == 0 {
		return -1
	}
	return t.records[len(t.records)-1].offset
}

// checkSourceEnd fails if the source's log ends before the destination's. It doesn't rely on the high
// watermark of a fetch response, which can lag after a leader change.
func (m *Mirror) checkSourceEnd(ctx context.Context, p *partition) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	marks, err := m.source.offsets(ctx, highWatermark, p.key)
	if end := marks[p.key]; err == nil && end < p.next {
		return truncated(p.key.topic, end, p.next)
	}
	return err
}

// compareDropped returns an error if the source has a transaction marker or an aborted record at the
// offset of one of the tail's records. Compaction and expiry can't cause that.
func (t *tail) compareDropped(dropped []proto.Batch) error {
	for _, b := range dropped {
		for _, f := range t.records {
			if b.BaseOffset() <= f.offset && f.offset < b.NextOffset() {
				return diverged(t.topic, "the source and the destination differ at offset %d", f.offset)
			}
		}
	}
	return nil
}

// compare returns an error if the source's batches contradict the tail. The source may lack records,
// because of compaction or expiry. If lossy is set, so may the destination.
func (t *tail) compare(batches []proto.Batch, lossy bool) (err error) {
	hashes := map[int64]uint64{}
	for _, f := range t.records {
		hashes[f.offset] = f.hash
	}
	for _, b := range batches {
		if b.BaseOffset() >= t.next || err != nil {
			break
		}
		t.lastSeen = t.lastSeen || b.BaseOffset() <= t.last() && t.last() < b.NextOffset()
		mayExpire := lossy || b.HasAttributes()
		eachRecord(b, func(r *proto.Record) {
			hash, stored := hashes[r.Offset]
			if r.Offset < t.next {
				t.lastEqual = r.Offset == t.last() && hash == fingerprintOf(r).hash
			}
			if err == nil && (stored && hash != fingerprintOf(r).hash ||
				!mayExpire && r.Offset >= t.empty && r.Offset < t.next) {
				err = diverged(t.topic, "the source and the destination differ at offset %d", r.Offset)
			}
		})
	}
	return err
}

// divergence marks the error of a partition whose log is no longer a copy of the source's.
type divergence struct{ error }

// diverged returns the error that stops such a partition.
func diverged(topic, format string, args ...any) error {
	return permanent{divergence{fmt.Errorf("%s, so the source was truncated or recreated; the destination may have the only copy of some messages, so back up the topic and then delete it there to copy it again; to replace the source instead, stop its clients, and run pulsectl mirror promote --force --topic %s",
		fmt.Sprintf(format, args...), core.Quote(topic))}}
}

func truncated(topic string, sourceEnd, destinationEnd int64) error {
	return diverged(topic, "the source ends at offset %d, but the destination ends at %d", sourceEnd, destinationEnd)
}
