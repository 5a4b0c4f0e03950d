package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A partition accepts any first sequence number from an unknown Kafka producer, because the
// partition may have expired that producer's state. That is a problem if a new producer's first
// batch is rejected: the batches pipelined after it would be stored before its retry. They must be
// rejected too. A session therefore remembers each partition to which it has sent sequence 0, until
// that partition stores a batch.

const (
	// firstBatchesMax limits the partitions remembered. Further partitions accept any first
	// sequence, as in Kafka.
	firstBatchesMax = 1024
	// firstBatchWait is how long a session remembers that it has sent sequence 0 to a partition.
	// The entry must expire, because the producer may retry the batch on another leader, and then
	// this session never sees it stored.
	firstBatchWait = int64(time.Minute)
)

type topicPartition struct {
	topic  string
	number int32
}

// awaitsFirstBatch reports whether this session recently sent sequence 0 to a partition and has not
// seen a batch stored since. If so, the partition must accept only sequence 0 from an unknown
// producer.
func (s *session) awaitsFirstBatch(p topicPartition) bool {
	sent, found := s.firstBatches[p]
	return found && s.reactor.Uptime()-sent < firstBatchWait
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
	if b.BaseSequence() != 0 || b.ProducerID() == proto.ProducerIDNone ||
		len(s.firstBatches) >= firstBatchesMax || len(in.topic.name) > core.TopicNameBytesMax {
		return
	}
	if s.firstBatches == nil {
		s.firstBatches = make(map[topicPartition]int64)
	}
	number := in.exchange.parts[len(in.exchange.parts)-1].number
	s.firstBatches[topicPartition{in.topic.name, number}] = s.reactor.Uptime()
}

// forgetFirstBatch stops tracking a partition in firstBatches, once it has stored a batch.
func (s *session) forgetFirstBatch(x *exchange, part int) {
	if len(s.firstBatches) == 0 {
		return
	}
	before := part
	for i := range x.topics {
		if before -= x.topics[i].parts; before < 0 {
			delete(s.firstBatches, topicPartition{x.topics[i].name, x.parts[part].number})
			return
		}
	}
}
