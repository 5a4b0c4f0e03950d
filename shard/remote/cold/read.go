package cold

import (
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

var errTooManyDownloads = port.Overloaded("too many reads are waiting for tiered storage")

// Read serves a read from at most one block, or sets its error.
func (c *Cache) Read(p *port.Partition, r *segment.Read) {
	if err := c.read(p, r); err != nil {
		r.Err = err
	}
	if port.PendingDownload(r.Err) != nil {
		c.ColdMisses++
	} else if r.Err == nil {
		c.ColdHits++
	}
}

func (c *Cache) read(p *port.Partition, r *segment.Read) (err error) {
	var index *item
	for entries := p.Manifest.Entries; index == nil || index.header == nil; entries = index.page {
		e := entries.Find(r.Offset)
		if e == nil {
			return proto.CodeStorageError.Errorf("no object in tiered storage has offset %d of partition %d of topic %s",
				r.Offset, p.Number, p.TopicLabel())
		}
		if e.MaxTimestamp == format.TimestampNone {
			readGap(p, r, e.Next)
			return nil
		}
		if index, err = c.needIndex(p.ID, e, index); err != nil {
			return err
		}
	}
	number := index.header.Find(r.Offset)
	b := &index.header.Blocks[number]
	if b.MaxTimestamp == format.TimestampNone {
		readGap(p, r, b.Next)
		return nil
	}
	c.readAhead(p, b)
	it, err := c.needBlock(index, number)
	if err != nil {
		return err
	}
	return c.readBlock(p, r, it)
}

func (c *Cache) readBlock(p *port.Partition, r *segment.Read, it *item) error {
	limit := min(r.Limit, it.block.Next)
	if h := it.holeFrom(r.Offset); h != nil && h.base > r.Offset {
		limit = min(limit, h.base)
	} else if h != nil {
		c.expireSoon(it) // an operator may restore the object
		if _, waits := r.Owner.(port.PatientReader); waits && h.cause != errNotUploaded {
			it.download.Ended, it.download.Failure = false, proto.CodeStorageError.Errorf(
				"offsets [%d, %d) are corrupt in %s: put an intact version of that object back, or trim the partition past them",
				h.base, h.next, it.entry.Key(p.ID))
			return &it.download
		}
		return &segment.CorruptError{Start: h.base, Next: h.next,
			Cause: fmt.Errorf("%w, %s: %w", port.ErrCorruptInBucket, it.entry.Key(p.ID), h.cause)}
	}
	p.Replica.ReadBlock(r, it.data()[it.position(r.Offset):], limit)
	if r.Next == it.block.Next {
		c.moveTo(&c.spent, it)
		c.start()
	}
	return nil
}

// readGap moves a read past offsets that had only aborted batches. That needs no download.
func readGap(p *port.Partition, r *segment.Read, next core.Offset) {
	r.Next, r.Term = min(next, r.Limit), math.MaxUint32 // leader epoch -1: unknown
	if term, ok := p.Replica.Epochs().TermAt(r.Next - 1); ok {
		r.Term = term
	}
	r.Replace(proto.AppendEmptyBatch(nil, int64(r.Offset), int64(r.Next), int32(r.Term)))
	r.AbortedBytes = r.Bytes
}

// Page returns the entries of a page. If it is not cached, Page starts a download and returns false.
func (c *Cache) Page(id core.PartitionID, page *object.Entry) (object.Entries, bool) {
	it, err := c.needIndex(id, page, nil)
	if err != nil {
		return nil, false
	}
	return it.page, true
}

// needIndex returns the page or the header of an entry, or the error for a reader that lacks it.
func (c *Cache) needIndex(id core.PartitionID, e *object.Entry, parent *item) (*item, error) {
	it := c.indexes[indexKey{id, *e}]
	if it == nil {
		if c.ColdPending >= pendingMax {
			return nil, errTooManyDownloads
		}
		it = c.addIndex(id, e, parent)
		c.enqueue(it)
	}
	return it, c.need(it)
}

// needBlock is like needIndex, for a block of the object whose header is given.
func (c *Cache) needBlock(header *item, number int) (*item, error) {
	it := header.blocks[number]
	if it == nil {
		if c.ColdPending >= pendingMax {
			return nil, errTooManyDownloads
		}
		it = c.addBlock(header, number)
		c.enqueue(it)
	}
	return it, c.need(it)
}

// need returns nil if an item is ready, and otherwise its download.
func (c *Cache) need(it *item) error {
	if it.state == ready {
		c.touch(it)
		return nil
	}
	if it.wantedUntil = c.shard.Now + c.cacheTime(1); it.state == queued {
		c.start()
	}
	if it.state == failed {
		c.expireSoon(it)
	}
	return &it.download
}
