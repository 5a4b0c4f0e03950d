package operate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Transaction is a transactional ID with its current or last transaction.
type Transaction struct {
	ID             string  `json:"id" doc:"A Kafka client's transactional.id, or ~PRINCIPAL/NAME for a PulseMQ SDK."`
	State          string  `json:"state" enum:"empty,open,committing,aborting,committed,aborted"`
	Client         string  `json:"client" doc:"The client's name and address."`
	ProducerID     int64   `json:"producer_id"`
	ProducerEpoch  int16   `json:"producer_epoch"`
	TimeoutSeconds float64 `json:"timeout_seconds"`
	AgeSeconds     float64 `json:"age_seconds" doc:"The age of the oldest open or unfinished transaction, or 0 if there is none."`
	BlockedRecords int64   `json:"blocked_records" doc:"The total number of blocked records in the partitions, or -1 if a partition is unavailable or you lack permission to see its topic."`

	PartitionCount int                    `json:"partition_count" doc:"The number of partitions in which a transaction is open or unfinished."`
	Partitions     []TransactionPartition `json:"partitions" doc:"Those partitions, except in topics that you may not see."`
}

// TransactionPartition is a partition in which a transaction is open or unfinished.
type TransactionPartition struct {
	Topic          string `json:"topic"`
	Partition      uint32 `json:"partition"`
	FirstOffset    int64  `json:"first_offset" doc:"The offset of the transaction's first record, or -1 if it has no records here."`
	BlockedRecords int64  `json:"blocked_records" doc:"Records from the first offset to the high watermark, which consumers cannot read yet. -1 if the partition is unavailable."`
	Offsets        bool   `json:"offsets" doc:"True if the transaction commits a group's offset here."`
	Jobs           bool   `json:"jobs" doc:"True if the transaction acknowledges jobs here."`
}

// ListTransactions returns the open and unfinished transactions, oldest first. With all, it adds the
// idle transactional IDs. With a topic, it returns only the transactions that involve the topic. Pass
// the ones to show to [DescribeTransactions].
func ListTransactions(ctx context.Context, a *pulsemq.Admin, all bool,
	topic string) (list []pulsemq.Transaction, err error) {
	if topic != "" {
		if all {
			return nil, Inputf("the options all and topic cannot be combined, because a finished transaction has no topics")
		}
		if _, err := a.DescribeTopic(ctx, topic); err != nil { // an empty list would hide a misspelled name
			return nil, err
		}
	}
	for t, err := range a.ListTransactions(ctx, !all) {
		if err != nil {
			return nil, err
		}
		list = append(list, t)
	}
	if topic != "" {
		if list, err = withPartitions(ctx, a, list); err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(t pulsemq.Transaction) bool {
			return !slices.ContainsFunc(t.Partitions, func(p pulsemq.TransactionPartition) bool { return p.Topic == topic })
		})
	}
	slices.SortFunc(list, func(a, b pulsemq.Transaction) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), strings.Compare(a.ID, b.ID))
	})
	return list, nil
}

// DescribeTransactions adds the partitions and blocked records to listed transactions.
func DescribeTransactions(ctx context.Context, a *pulsemq.Admin,
	listed []pulsemq.Transaction) ([]Transaction, error) {
	current, err := withPartitions(ctx, a, listed)
	return withBlockedRecords(ctx, a, current), err
}

// withPartitions describes the transactions whose partitions are not known yet.
func withPartitions(ctx context.Context, a *pulsemq.Admin,
	listed []pulsemq.Transaction) ([]pulsemq.Transaction, error) {
	current := make([]pulsemq.Transaction, 0, len(listed))
	for _, t := range listed {
		if t.PartitionCount > 0 && t.Partitions == nil {
			described, err := a.DescribeTransaction(ctx, t.ID)
			if errors.Is(err, pulsemq.ErrUnknownTransaction) {
				continue // it has expired since it was listed
			} else if err != nil {
				return nil, err
			}
			if described.PartitionCount > 0 { // otherwise it has ended since, and is shown as it was listed
				t = described
			}
		}
		current = append(current, t)
	}
	return current, nil
}

// DescribeTransaction describes one transactional ID.
func DescribeTransaction(ctx context.Context, a *pulsemq.Admin, id string) (Transaction, error) {
	t, err := a.DescribeTransaction(ctx, id)
	if err != nil {
		return Transaction{}, err
	}
	return withBlockedRecords(ctx, a, []pulsemq.Transaction{t})[0], nil
}

// AbortTransaction aborts the transaction that t describes. Without execute, it only checks that the
// transaction was open.
func AbortTransaction(ctx context.Context, a *pulsemq.Admin, t *Transaction, execute bool) error {
	if t.State != pulsemq.TransactionOpen.String() {
		return pulsemq.ErrInvalidTransactionState.Errorf(
			"transactional ID %q has no open transaction to abort: its state is %s", t.ID, t.State)
	}
	if !execute {
		return nil
	}
	return a.AbortTransaction(ctx,
		pulsemq.Transaction{ID: t.ID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch})
}

// withBlockedRecords describes each topic of the transactions once. A topic that cannot be described
// only makes its counts unknown, because transactions tend to be stuck when partitions are down.
func withBlockedRecords(ctx context.Context, a *pulsemq.Admin, list []pulsemq.Transaction) []Transaction {
	topics := map[string][]pulsemq.PartitionDescription{}
	described := make([]Transaction, len(list))
	for i, t := range list {
		for _, p := range t.Partitions {
			if _, known := topics[p.Topic]; !known && p.FirstOffset >= 0 {
				topic, _ := a.DescribeTopic(ctx, p.Topic)
				topics[p.Topic] = topic.Partitions
			}
		}
		described[i] = transactionOf(&t, topics)
	}
	return described
}

func transactionOf(t *pulsemq.Transaction, topics map[string][]pulsemq.PartitionDescription) Transaction {
	d := Transaction{ID: t.ID, State: t.State.String(), Client: t.Client, ProducerID: t.ProducerID,
		ProducerEpoch: t.ProducerEpoch, TimeoutSeconds: t.Timeout.Seconds(), AgeSeconds: t.Age.Seconds(),
		PartitionCount: t.PartitionCount, Partitions: []TransactionPartition{}}
	if len(t.Partitions) < t.PartitionCount {
		d.BlockedRecords = -1 // the broker has left out the topics that the caller may not see
	}
	for _, p := range t.Partitions {
		var blocked int64
		switch partitions := topics[p.Topic]; {
		case p.FirstOffset < 0:
		case int(p.Partition) >= len(partitions) || partitions[p.Partition].Err != nil:
			blocked = -1
		default:
			blocked = max(partitions[p.Partition].ActualHighWatermark-p.FirstOffset, 0)
		}
		if blocked < 0 || d.BlockedRecords < 0 {
			d.BlockedRecords = -1
		} else {
			d.BlockedRecords += blocked
		}
		d.Partitions = append(d.Partitions, TransactionPartition{Topic: p.Topic, Partition: p.Partition,
			FirstOffset: p.FirstOffset, BlockedRecords: blocked, Offsets: p.Offsets, Jobs: p.Jobs})
	}
	return d
}

// BlockedMessages returns how many of a topic's messages consumers cannot read until a transaction ends.
func BlockedMessages(d *pulsemq.TopicDescription) (blocked int64) {
	for _, p := range d.Partitions {
		blocked += p.ActualHighWatermark - p.HighWatermark
	}
	return blocked
}
