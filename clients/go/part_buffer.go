package pulsemq

import "unsafe"

// This file accounts for a partition's prefetched records in the consumer's buffer.

const (
	// Batches smaller than mergeBytes are copied to the previous item until it has mergedBytesMax. An item and a
	// frame for each small push would take several times the memory that the buffer and the broker's credit count.
	mergeBytes     = 1 << 10
	mergedBytesMax = 16 << 10

	// recordOverhead is the memory of a decoded record, without its key, value and headers.
	recordOverhead = int64(unsafe.Sizeof(Record{}))
)

// item is a set of records, or an error, waiting to be returned.
type item struct {
	err      *PartitionError
	payload  []byte // the frame that holds the batches
	raw      []byte // batches not yet decoded
	decoded  []Record
	slab     *slab // backs decoded; nil if there is none
	through  int64 // position once decoded is returned
	epoch    int32 // leader epoch of the last record in decoded
	bytes    int64 // as received
	overhead int64 // other memory that counts against the consumer's buffer
	from     *delivering
}

// empty reports whether the item has nothing left to return.
func (i *item) empty() bool { return i.err == nil && len(i.raw) == 0 && len(i.decoded) == 0 }

// buffer stores batches, which point into payload.
func (p *part) buffer(batches, payload []byte, from *delivering) {
	k, bytes := p.consumer, int64(len(batches))
	p.bytes += bytes
	k.bytes += bytes
	if len(p.items) > 0 && bytes < mergeBytes && k.unpacking != p {
		last := p.items[len(p.items)-1]
		unread := last.bytes > 0 && last.bytes == int64(len(last.raw))
		if unread && last.from == from && last.bytes < mergedBytesMax {
			last.raw, last.payload = append(last.raw, batches...), nil
			last.bytes += bytes
			return
		}
	}
	i := &item{payload: payload, raw: batches[:bytes:bytes], bytes: bytes, from: from}
	p.charge(i, 0)
	p.items = append(p.items, i)
}

// charge sets an item's overhead: the given bytes of decoded records, and the unused part of a reused payload.
func (p *part) charge(i *item, decoded int64) {
	overhead := decoded + int64(cap(i.payload)-len(i.payload))
	p.consumer.bytes += overhead - i.overhead
	i.overhead = overhead
}

// free gives the bytes of an item back.
func (p *part) free(i *item) {
	if i.bytes == 0 {
		return
	}
	k := p.consumer
	p.bytes -= i.bytes
	k.bytes -= i.bytes + i.overhead
	if i.from != nil {
		i.from.owe(i.bytes)
	}
	i.bytes, i.overhead = 0, 0
	k.feed()
	if p.subscription == nil || k.config.rack != "" { // a follower in the rack may have appeared
		k.scheduler.look(p)
	}
}

// feed gives the turn to the first partition waiting for buffer space, if there is space. Only one
// partition has the turn, and it passes it on (passTurn). If many were woken for a single slot, the
// rest would go to the back of the line, and with thousands of partitions some would be fetched ten
// times before others were fetched once. The caller must hold the lock.
func (k *Consumer) feed() {
	k.returnWithheldCredit()
	if k.feeding || len(k.hungry) == 0 {
		return
	}
	p := k.hungry[0]
	bytes := p.reserve()
	enough := func() bool { return p.paused || p.removed || k.roomFor(bytes) }
	if !enough() && k.starved && k.pausedAhead && k.fetches < k.config.fetchConcurrency {
		// The shortage is buffer space, not fetch slots, and polling won't free any.
		k.feeding = true
		k.dropPaused(enough)
		k.feeding = false
	}
	if !enough() {
		return
	}
	k.hungry[0] = nil
	k.hungry = k.hungry[1:]
	p.hungry, p.fed, k.feeding = false, true, true
	k.scheduler.look(p)
}
