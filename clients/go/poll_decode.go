package pulsemq

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// decoding turns a partition's first batches into the records of one poll. It takes whole batches, so
// decoded records stay in the buffer only if a single batch exceeds the poll's limit.
type decoding struct {
	part      *part
	items     []*item // the first one gets the records of all
	batches   int
	records   int
	from, end int64 // other offsets are skipped; end is -1 if there is none

	decompressed int // bytes from a custom decompressor
}

// badBatch describes a corrupt batch.
type badBatch struct {
	base, next int64
	err        error
}

// planDecoding selects the batches that fit in a poll and in the partition's turn. The caller must hold
// the lock.
func (p *part) planDecoding(limit int) decoding {
	k := p.consumer
	d := decoding{part: p, items: p.items[:1], from: p.position, end: p.end}
	p.items[0].slab = k.reuse.slab()
	for n, i := range p.items {
		if i.err != nil || len(i.decoded) > 0 {
			break
		}
		for rest := i.raw; len(rest) > 0; {
			b, after, _ := proto.NextBatch(rest) // received has checked the framing
			count := int(b.Count())
			if count > 0 && d.records > 0 && (d.records+count > limit || p.turnBytes >= k.config.fetchBytes) {
				return d
			}
			d.items, rest = p.items[:n+1], after
			d.batches++
			d.records += count
			p.turnBytes += len(b)
		}
	}
	return d
}

// run decodes the batches. It stops before a corrupt one.
func (d *decoding) run() *badBatch {
	first := d.items[0]
	first.decoded = first.slab.begin(d.records)
	for _, i := range d.items {
		for ; len(i.raw) > 0; d.batches-- {
			if d.batches == 0 || len(first.decoded) > 0 && d.decompressed >= pollDecompressedBytes {
				return nil
			}
			b, rest, _ := proto.NextBatch(i.raw)
			if err := d.decode(b, first); err != nil {
				return &badBatch{max(d.from, b.BaseOffset()), b.NextOffset(), err}
			}
			i.raw = rest
		}
	}
	return nil
}

// decode appends a batch's records to an item, or none of them if it fails.
func (d *decoding) decode(b proto.Batch, to *item) error {
	if err := b.ValidateCRC(); err != nil {
		return err
	}
	p, it := d.part, to.slab.iterator(b)
	n, err := p.consumer.client.config.decompress.open(it, b, p.consumer.config.recordBytesMax)
	if err != nil {
		return err
	}
	d.decompressed += n
	records, leaderEpoch, timestampType := to.decoded, b.LeaderEpoch(), b.TimestampType()
	for it.Next() {
		r := it.Record()
		if r.Offset < d.from || d.end >= 0 && r.Offset >= d.end {
			continue
		}
		records = append(records, Record{
			Topic: p.topic, Partition: p.number, Offset: r.Offset, LeaderEpoch: leaderEpoch,
			Timestamp: time.UnixMilli(r.Timestamp), TimestampType: timestampType, Key: r.Key,
			Value: r.Value, Headers: to.slab.takeHeaders(r.Headers),
		})
	}
	if err := it.Err(); err != nil {
		return err
	}
	to.decoded, to.through, to.epoch = records, b.NextOffset(), leaderEpoch
	if d.end >= 0 && to.through > d.end {
		to.through, to.epoch = d.end, -1 // a group must not commit the records that were skipped
	}
	d.from = max(d.from, to.through)
	return nil
}
