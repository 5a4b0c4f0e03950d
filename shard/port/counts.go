package port

import (
	"maps"

	"github.com/pulsemq/pulsemq/proto"
)

// Stats are what all that lives on a shard counts together, since the start. They belong to the
// shard's thread.
type Stats struct {
	MessagesIn  int64 `metric:"pulsemq_messages_produced_total Records stored."`
	BytesIn     int64 `metric:"pulsemq_bytes_produced_total Bytes of record batches stored."`
	MessagesOut int64 `metric:"pulsemq_messages_consumed_total Records handed to consumers."`
	BytesOut    int64 `metric:"pulsemq_bytes_consumed_total Bytes of record batches handed to consumers."`

	Corrupt     uint64 `metric:"pulsemq_corrupt_reads_total Reads that met damaged records."`
	MemoryWaits uint64 `metric:"pulsemq_starved_answers_total Answers that waited for memory."`
	Internal    uint64 `metric:"pulsemq_internal_errors_total Errors without a code: bugs."`

	// Failed counts answers by error code.
	Failed map[proto.Code]uint64
}

func (s *Stats) failed(err *proto.Error) {
	if s.Failed == nil {
		s.Failed = make(map[proto.Code]uint64)
	}
	s.Failed[err.Code]++
	if err.Code == proto.CodeInternal {
		s.Internal++
	}
}

// Copy is for other threads.
func (s *Stats) Copy() Stats {
	c := *s
	c.Failed = maps.Clone(s.Failed)
	return c
}

// PartitionStats are a partition's counters since the start.
type PartitionStats struct {
	MessagesIn  int64 `topic:"pulsemq_topic_messages_produced_total Records stored by topic."`
	BytesIn     int64 `topic:"pulsemq_topic_bytes_produced_total Bytes stored by topic."`
	MessagesOut int64 `topic:"pulsemq_topic_messages_consumed_total Records handed to consumers by topic."`
	BytesOut    int64 `topic:"pulsemq_topic_bytes_consumed_total Bytes handed to consumers by topic."`

	Deduplicated int64 `topic:"pulsemq_topic_messages_deduplicated_total Records dropped because their ids were known."`
	Expired      int64 `topic:"pulsemq_topic_messages_expired_total Expired records left out of what stream readers got, each time."`
	DeadLetters  int64 `topic:"pulsemq_topic_dead_letters_total Dead letters stored, by the dead-letter topic that took them."`
}
