package operate

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestBlockedRecordsOfATransaction(t *testing.T) {
	topics := map[string][]pulsemq.PartitionDescription{
		"orders": {{HighWatermark: 2, ActualHighWatermark: 10}, {Err: pulsemq.ErrNotLeader}}}
	written := pulsemq.TransactionPartition{Topic: "orders", FirstOffset: 4}
	for name, c := range map[string]struct {
		other pulsemq.TransactionPartition
		want  int64
	}{
		"only jobs":                {pulsemq.TransactionPartition{Topic: "jobs", FirstOffset: -1, Jobs: true}, 6},
		"above the high watermark": {pulsemq.TransactionPartition{Topic: "orders", FirstOffset: 12}, 6},
		"unavailable partition":    {pulsemq.TransactionPartition{Topic: "orders", Partition: 1}, -1},
		"deleted topic":            {pulsemq.TransactionPartition{Topic: "payroll"}, -1},
	} {
		got := transactionOf(&pulsemq.Transaction{Partitions: []pulsemq.TransactionPartition{c.other, written}}, topics)
		if got.BlockedRecords != c.want || got.Partitions[1].BlockedRecords != 6 {
			t.Errorf("%s: got %+v, want a total of %d and 6 in the last partition", name, got, c.want)
		}
	}
}

func TestBlockedRecordsAreUnknownIfATopicIsHidden(t *testing.T) {
	if got := transactionOf(&pulsemq.Transaction{PartitionCount: 2}, nil); got.BlockedRecords != -1 || got.PartitionCount != 2 {
		t.Errorf("got %+v, want 2 partitions and an unknown number of blocked records", got)
	}
}

func TestATransactionThatEndsAfterTheListingIsShownAsListed(t *testing.T) {
	ctx, client := processtest.Context(t), processtest.Start(t).Connect()
	admin := client.Admin()
	_, err := admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: "orders", Partitions: 1})
	processtest.Must(t, err)
	awaitOpen := func(count int) (open []pulsemq.Transaction) {
		processtest.Eventually(t, func() bool {
			open, err = ListTransactions(ctx, admin, false, "")
			processtest.Must(t, err)
			return len(open) == count
		})
		return open
	}
	var listed []pulsemq.Transaction
	processtest.Must(t, client.Transact(ctx, func(tx *pulsemq.Tx) error {
		for range 3 { // more than a batch, so that some are sent before the commit
			processtest.Must(t, tx.Send(&pulsemq.Message{Topic: "orders", Value: make([]byte, 600<<10)}))
		}
		listed = awaitOpen(1)
		return nil
	}))
	awaitOpen(0)
	if got, err := DescribeTransactions(ctx, admin, listed); err != nil || len(got) != 1 || got[0].State != "open" {
		t.Errorf("got %+v and %v, want the open transaction", got, err)
	}
}
