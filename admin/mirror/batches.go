package mirror

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// offsetMax bounds the source's offsets, so that a corrupt one cannot cause endless empty batches.
	// A partition that takes a million messages per second reaches it after eight years.
	offsetMax = 1 << 48

	// magicAt is the position of the format version, which is the same in all of Kafka's formats.
	magicAt = 16
)

// decompressing lets only one batch be decompressed at a time, which bounds the memory for it. The
// usual path decompresses nothing.
var decompressing sync.Mutex

type abortedTransaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// committedBatches parses a partition's part of a fetch response. It returns the batches that have
// committed records, changed in place to plain batches, and the offset after the last batch of any
// kind. That offset is 0 if there is no batch. With an error, it returns what precedes the bad batch.
func committedBatches(data []byte, aborted []abortedTransaction) (batches []proto.Batch, next int64, err error) {
	slices.SortFunc(aborted, func(a, b abortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	aborting := map[int64]bool{} // by producer ID
	for {
		size, ok := proto.BatchBytes(data)
		if !ok || size > int64(len(data)) {
			return batches, next, nil // Kafka cuts off the last batch at the response's size limit
		}
		b := proto.Batch(data[:max(size, 0):max(size, 0)])
		if err := checkSourceBatch(b, next); err != nil {
			return batches, next, err
		}
		for ; len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		switch {
		case b.IsControl():
			delete(aborting, b.ProducerID())
		case b.Count() > 0 && !(b.IsTransactional() && aborting[b.ProducerID()]):
			plain, err := storableBatch(b)
			if err != nil {
				return batches, next, fmt.Errorf("PulseMQ cannot store the source's batch at offset %d: %w",
					b.BaseOffset(), err)
			}
			batches = append(batches, plain)
		}
		data, next = data[size:], b.NextOffset()
	}
}

// hasDeadLetters reports whether the source's broker has written one of the fetched batches as dead letters.
func hasDeadLetters(data []byte) bool {
	for {
		size, ok := proto.BatchBytes(data)
		if !ok || size < proto.BatchHeaderBytes || size > int64(len(data)) {
			return false
		}
		if proto.Batch(data).ProducerID() >= int64(core.DeadLetterProducerMin) {
			return true
		}
		data = data[size:]
	}
}

// storableBatch makes a batch plain in place, and returns it in the form that PulseMQ stores.
func storableBatch(b proto.Batch) (_ proto.Batch, err error) {
	if b.MakePlain(); b.BaseTimestamp() == proto.NoTimestamp || b.MaxTimestamp() == proto.NoTimestamp {
		decompressing.Lock()
		defer decompressing.Unlock()
		if b, err = b.AppendRebased(nil, core.DecompressedBytesMax); err != nil {
			return nil, err
		}
	}
	return b, proto.ValidateMirroredHeader(b, len(b))
}

// isFiller reports whether a batch is the marker with which PulseMQ ends any gap, also after
// compaction or expiry. Unlike a transaction's marker, it has no timestamp.
func isFiller(b proto.Batch) bool { return b.IsControl() && b.MaxTimestamp() == 0 }

// droppedBatches returns the transaction markers and the aborted batches in data that committedBatches
// has parsed up to the offset next. It has made all other batches plain.
func droppedBatches(data []byte, next int64) (dropped []proto.Batch) {
	for end := int64(0); end < next; {
		size, _ := proto.BatchBytes(data)
		b := proto.Batch(data[:size])
		if b.Count() > 0 && b.IsTransactional() && !isFiller(b) {
			dropped = append(dropped, b)
		}
		data, end = data[size:], b.NextOffset()
	}
	return dropped
}

// checkSourceBatch checks what committedBatches relies on. The batch may still be too short.
func checkSourceBatch(b proto.Batch, from int64) error {
	switch {
	case len(b) > magicAt && b[magicAt] < 2:
		return fmt.Errorf("the source's message at offset %d has format v%d, from before Kafka 0.11, but PulseMQ stores only format v2; wait until the source has deleted its old messages, or copy this topic with MirrorMaker",
			b.BaseOffset(), b[magicAt])
	case len(b) < proto.BatchHeaderBytes || b[magicAt] != 2:
		return fmt.Errorf("the source sent a batch of an unknown format at or after offset %d", from)
	case b.BaseOffset() < from || b.BaseOffset() > offsetMax || b.LastOffsetDelta() < 0 || b.Count() < 0:
		return fmt.Errorf("the source sent a batch with %d records and invalid offsets (%d to %d)",
			b.Count(), b.BaseOffset(), b.LastOffset())
	}
	if err := b.ValidateCRC(); err != nil {
		return fmt.Errorf("the source's batch at offset %d is corrupt: %w", b.BaseOffset(), err)
	}
	return nil
}

// cover returns batches that cover exactly the offsets [from, next). It drops the records before
// from, and fills the gaps with empty batches.
func cover(batches []proto.Batch, from, next int64) (covering []proto.Batch, err error) {
	for _, b := range batches {
		if b.NextOffset() <= from {
			continue
		}
		if b.BaseOffset() < from {
			if b, err = cut(b, from, b.NextOffset()); err != nil {
				return nil, err
			}
		}
		covering = append(appendGap(covering, from, b.BaseOffset()), b)
		from = b.NextOffset()
	}
	return appendGap(covering, from, next), nil
}

// appendGap appends empty batches for the offsets [from, next).
func appendGap(batches []proto.Batch, from, next int64) []proto.Batch {
	for ; from < next; from += math.MaxInt32 {
		batches = append(batches, proto.AppendEmptyBatch(nil, from, min(next, from+math.MaxInt32), -1))
	}
	return batches
}

// cut returns the part of a batch that has the offsets [base, next).
func cut(b proto.Batch, base, next int64) (proto.Batch, error) {
	decompressing.Lock()
	defer decompressing.Unlock()
	part, err := b.AppendRange(nil, base, next, core.DecompressedBytesMax)
	if err != nil {
		return nil, fmt.Errorf("cannot split the source's batch at offset %d: %w", b.BaseOffset(), err)
	}
	return part, nil
}
