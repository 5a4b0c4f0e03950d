package kafka

import (
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A partition accepts any first sequence number from an unknown Kafka producer, because the
// partition may have expired or evicted that producer's state. That is a problem if such a producer's
// batch is rejected: the batches pipelined after it would be stored before its retry. They must be
// rejected too. A session therefore remembers the first batch that it has sent to each partition, until
// that partition stores a batch.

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
)

type topicPartition struct {
	topic  string
	number int32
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
	switch first, found := s.firstBatches[p]; {
	case first.stored && now-first.sent < storedTime && first.producer == b.ProducerID() && b.BaseSequence() != 0:
	case found && !first.stored && now-first.sent < firstBatchWait && first.precedes(b):
		in.to.AnySequence, part.tracked = false, true
		in.batch.RequireSequence()
	case in.to.Transaction != nil && b.BaseSequence() != 0: // a gap aborts the transaction
	case found || s.hasRoomForFirstBatch(b.BaseSequence(), now):
		if s.firstBatches == nil {
			s.firstBatches = make(map[topicPartition]firstBatch)
		}
		s.firstBatches[p], part.tracked = firstBatch{sent: now, producer: b.ProducerID(), sequence: b.BaseSequence()}, true
	}
}

// hasRoomForFirstBatch reports whether the session can remember another partition. It first drops expired entries.
func (s *session) hasRoomForFirstBatch(sequence int32, now int64) bool {
	if now-s.firstBatchesSwept >= firstBatchWait {
		s.firstBatchesSwept = now
		maps.DeleteFunc(s.firstBatches, func(_ topicPartition, f firstBatch) bool { return now-f.sent >= firstBatchWait })
	}
	return len(s.firstBatches) < firstBatchesMax/2 || sequence == 0 && len(s.firstBatches) < firstBatchesMax
}

// forgetFirstBatch stops tracking a partition in firstBatches, once it has stored a batch.
func (s *session) forgetFirstBatch(x *exchange, part int) {
	if !x.parts[part].tracked {
		return
	}
	before := part
	for i := range x.topics {
		if before -= x.topics[i].parts; before < 0 {
			p := topicPartition{x.topics[i].name, x.parts[part].number}
			if first, found := s.firstBatches[p]; found && len(s.firstBatches) <= storedMax {
				first.stored = true
				s.firstBatches[p] = first
			} else {
				delete(s.firstBatches, p)
			}
			return
		}
	}
}
