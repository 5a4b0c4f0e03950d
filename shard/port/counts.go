package port

import (
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Stats are the counters shared by all of a shard's components, since startup. They belong to the
// shard's thread.
type Stats struct {
	MessagesIn  int64 `metric:"pulsemq_messages_produced_total Messages stored."`
	BytesIn     int64 `metric:"pulsemq_bytes_produced_total Bytes of message batches stored."`
	MessagesOut int64 `metric:"pulsemq_messages_consumed_total Messages sent to consumers."`
	BytesOut    int64 `metric:"pulsemq_bytes_consumed_total Bytes of message batches sent to consumers."`

	Corrupt     uint64 `metric:"pulsemq_corrupt_reads_total Reads that encountered corrupt data."`
	MemoryWaits uint64 `metric:"pulsemq_starved_answers_total Responses that had to wait for memory."`
	Internal    uint64 `metric:"pulsemq_internal_errors_total Internal errors, which indicate a bug in the broker."`

	TransactionLosses uint64 `metric:"pulsemq_transaction_losses_total Times that corruption or lost history may have left a transaction partly committed."`

	// Failed counts error responses by code.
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

// Copy returns a copy that other threads can read.
func (s *Stats) Copy() Stats {
	c := *s
	c.Failed = maps.Clone(s.Failed)
	return c
}

// PartitionStats are a partition's counters since startup.
type PartitionStats struct {
	MessagesIn  int64 `topic:"pulsemq_topic_messages_produced_total Messages stored, by topic."`
	BytesIn     int64 `topic:"pulsemq_topic_bytes_produced_total Bytes stored, by topic."`
	MessagesOut int64 `topic:"pulsemq_topic_messages_consumed_total Messages sent to consumers, by topic."`
	BytesOut    int64 `topic:"pulsemq_topic_bytes_consumed_total Bytes sent to consumers, by topic."`

	Deduplicated int64 `topic:"pulsemq_topic_messages_deduplicated_total Messages dropped as duplicates because of their message ID."`
	Expired      int64 `topic:"pulsemq_topic_messages_expired_total Expired messages skipped by consumers that are not in a queue group. A message counts each time it is skipped."`
	DeadLetters  int64 `topic:"pulsemq_topic_dead_letters_total Dead-lettered messages stored, by dead-letter topic."`
}

// Loss is a kind of lost data. Its value is the name of the alert that it raises.
type Loss string

const (
	LossOfJobs        Loss = "JobsDeleted"
	LossOfTransaction Loss = "TransactionLoss"
	LossOfScheduled   Loss = "ScheduledDamage"
	LossOfOffloaded   Loss = "RemoteCorruption"
)

// ReportLoss raises an alert about lost data. The group is "" unless jobs were lost.
func (s *Shard) ReportLoss(loss Loss, group string, count uint64) {
	if s.Ports.Lost != nil {
		s.Ports.Lost(string(loss), group, count)
	}
}

// ReportTransactionLoss records that lost log entries may have left a transaction partly committed.
func (s *Shard) ReportTransactionLoss() {
	s.Stats.TransactionLosses++
	s.ReportLoss(LossOfTransaction, "", 1)
	s.transactionLossUntil = s.Now + int64(time.Hour)
}

// RecentTransactionLoss reports whether ReportTransactionLoss was called in the last hour. A counter
// would not do: most losses are found at startup, so monitoring would never see it increase.
func (s *Shard) RecentTransactionLoss() bool {
	return s.transactionLossUntil != 0 && s.Now < s.transactionLossUntil
}
