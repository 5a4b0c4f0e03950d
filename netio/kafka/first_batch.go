package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A partition accepts any first sequence number from an unknown Kafka producer, because the
// partition may have expired or evicted that producer's state. That is a problem if such a producer's
// batch is rejected: the batches pipelined after it would be stored before its retry. They must be
// rejected too. A session therefore remembers the first batch that it has sent to each partition, until
// that partition stores a batch.
//
// If there is no memory to remember a batch, rejecting it would not keep the order, because the next batch
// might find memory and be taken for the first. Instead, the session lets the partition check the sequence
// of that batch, and for firstBatchWait of every batch that has no entry yet. Only a producer that the
// partition has forgotten notices the difference.

const (
	// firstBatchesMax limits the partitions remembered. Further partitions accept any first
	// sequence, as in Kafka. Half of them are kept for new producers.
	firstBatchesMax = 2048
	// firstBatchWait is how long a session remembers a first batch.
	// The entry must expire, because the producer may retry the batch on another leader, and then
	// this session never sees it stored.
	firstBatchWait = int64(time.Minute)

	// A partition can't have forgotten a producer that it has just stored a batch of. To save a busy producer most
	// of the bookkeeping, a session remembers that for storedTime, in up to storedMax partitions.
	storedTime = int64(50 * time.Millisecond)
	storedMax  = 64

	// firstBatchBytes estimates the memory of an entry, without its topic name.
	firstBatchBytes = 128
	// firstBatchSweepInterval is the minimum time between two searches for expired entries.
	firstBatchSweepInterval = int64(5 * time.Second)
)

type topicPartition struct {
	topic  string
	number int32
}

func (p topicPartition) entryBytes() int { return firstBatchBytes + len(p.topic) }

// firstBatches holds a session's first batch for each partition.
//
// Invariant: used <= peak <= reserved. Deleting an entry doesn't lower reserved, because the map keeps its size.
type firstBatches struct {
	byPartition map[topicPartition]firstBatch
	used        int // bytes of all entries
	peak        int // of used, since the last sweep
	reserved    int // bytes in session.kept

	swept       int64 // Reactor.Uptime
	strictUntil int64 // Reactor.Uptime until which a batch that found no memory may await its retry
}

// firstBatch is a batch that later ones must not overtake.
type firstBatch struct {
	sent     int64 // Reactor.Uptime
	producer int64
	sequence int32
	stored   bool
}

// precedes reports whether b is a later batch of the same producer.
func (f firstBatch) precedes(b proto.Batch) bool {
	ahead := uint32(b.BaseSequence()-f.sequence) & 0x7fffffff // sequences wrap around at 2^31
	return b.ProducerID() == f.producer && b.BaseSequence() != 0 && ahead > 0 && ahead < 1<<30
}

// trackBatchHeader collects the header of the batch that is arriving, even if the batch is
// rejected.
func (s *session) trackBatchHeader(piece []byte) {
	in := &s.in
	if in.headBytes == len(in.head) {
		return
	}
	if in.headBytes += copy(in.head[in.headBytes:], piece); in.headBytes < len(in.head) {
		return
	}
	b := proto.Batch(in.head[:])
	if b.ProducerID() == proto.ProducerIDNone || len(in.topic.name) > core.TopicNameBytesMax {
		return
	}
	part := &in.exchange.parts[len(in.exchange.parts)-1]
	p, now := topicPartition{in.topic.name, part.number}, s.reactor.Uptime()
	f, strict := &s.firstBatches, false
	switch first, found := f.byPartition[p]; {
	case first.stored && now-first.sent < storedTime && first.producer == b.ProducerID() && b.BaseSequence() != 0:
	case found && !first.stored && now-first.sent < firstBatchWait && first.precedes(b):
		strict, part.tracked = true, true
	case in.to.Transaction != nil && b.BaseSequence() != 0: // a gap aborts the transaction
	case !found && !f.hasRoom(b.BaseSequence()):
		strict = now < f.strictUntil
	case found || s.reserveFirstBatch(p):
		f.byPartition[p] = firstBatch{sent: now, producer: b.ProducerID(), sequence: b.BaseSequence()}
		strict, part.tracked = !found && now < f.strictUntil, true
	default:
		strict, f.strictUntil = true, now+firstBatchWait
	}
	if strict {
		in.to.AnySequence = false
		in.batch.RequireSequence()
	}
}

// hasRoom reports whether firstBatchesMax allows another partition.
func (f *firstBatches) hasRoom(sequence int32) bool {
	return len(f.byPartition) < firstBatchesMax/2 || sequence == 0 && len(f.byPartition) < firstBatchesMax
}

// reserveFirstBatch counts a new entry, and reports whether there is memory for it.
func (s *session) reserveFirstBatch(p topicPartition) bool {
	f := &s.firstBatches
	used := f.used + p.entryBytes()
	if used > f.reserved {
		if !s.keep(used - f.reserved) {
			return false
		}
		f.reserved = used
	}
	if f.byPartition == nil {
		f.byPartition = make(map[topicPartition]firstBatch)
	}
	f.used, f.peak = used, max(f.peak, used)
	return true
}

func (f *firstBatches) remove(p topicPartition) {
	delete(f.byPartition, p)
	f.used -= p.entryBytes()
}

// sweepFirstBatches periodically drops expired entries. It also shrinks the map if that has been mostly
// empty since the previous sweep.
func (s *session) sweepFirstBatches() {
	f, now := &s.firstBatches, s.reactor.Uptime()
	if f.reserved == 0 || now-f.swept < firstBatchSweepInterval {
		return
	}
	for p, first := range f.byPartition {
		if age := now - first.sent; age >= firstBatchWait || first.stored && age >= firstBatchSweepInterval {
			f.remove(p)
		}
	}
	if f.peak <= f.reserved/2 {
		s.releaseKept(f.reserved - f.used)
		f.byPartition, f.reserved = core.CompactMap(f.byPartition), f.used
	}
	f.swept, f.peak = now, f.used
}

// forgetFirstBatch stops tracking a partition in firstBatches, once it has stored a batch.
func (s *session) forgetFirstBatch(x *exchange, part int) {
	if !x.parts[part].tracked {
		return
	}
	before := part
	for i := range x.topics {
		if before -= x.topics[i].parts; before < 0 {
			f, p := &s.firstBatches, topicPartition{x.topics[i].name, x.parts[part].number}
			if first, found := f.byPartition[p]; found && len(f.byPartition) <= storedMax {
				first.stored = true
				f.byPartition[p] = first
			} else if found {
				f.remove(p)
			}
			return
		}
	}
}
