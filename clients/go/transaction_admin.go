package pulsemq

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// TransactionState is the state of a transactional ID's current or last transaction.
type TransactionState = proto.TransactionState

// These are the transaction states. A transaction is committing or aborting once its outcome is
// decided, until all of its partitions have stored the outcome.
const (
	TransactionEmpty      = proto.TransactionStateEmpty
	TransactionOpen       = proto.TransactionStateOpen
	TransactionCommitting = proto.TransactionStateCommitting
	TransactionAborting   = proto.TransactionStateAborting
	TransactionCommitted  = proto.TransactionStateCommitted
	TransactionAborted    = proto.TransactionStateAborted
)

// TransactionPartition is a partition in which a transaction is open or unfinished.
type TransactionPartition = proto.TransactionPartition

// Transaction describes a transactional ID with its current or last transaction.
type Transaction struct {
	// ID is a Kafka client's transactional.id, or ~PRINCIPAL/NAME for a PulseMQ SDK.
	ID            string
	State         TransactionState
	ProducerID    int64
	ProducerEpoch int16
	Client        string // the client's name and address
	Timeout       time.Duration
	// Age is the time since the oldest open or unfinished transaction started, or 0 if there is none.
	Age            time.Duration
	PartitionCount int
	Partitions     []TransactionPartition // only from [Admin.DescribeTransaction]
}

func transactionOf(t *proto.TransactionInfo) Transaction {
	return Transaction{ID: t.TransactionalID, State: t.State, ProducerID: t.ProducerID,
		ProducerEpoch: t.ProducerEpoch, Client: t.Client,
		Timeout:        time.Duration(t.TimeoutMs) * time.Millisecond,
		Age:            time.Duration(max(t.AgeMs, 0)) * time.Millisecond,
		PartitionCount: int(t.PartitionCount), Partitions: t.Partitions}
}

// ListTransactions iterates over the transactional IDs that the caller may see, in no particular
// order. With openOnly, it skips those whose last transaction has finished. If a request fails, the
// last element carries the error.
func (a *Admin) ListTransactions(ctx context.Context, openOnly bool) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		t, err := a.client.cluster.Refresh(ctx, proto.TransactionsTopic)
		if err != nil {
			if !errors.Is(err, ErrUnknownTopic) { // without the topic, no transaction has run yet
				yield(Transaction{}, err)
			}
			return
		}
		// The first pages are fetched concurrently, so that the waits for unavailable coordinators
		// don't add up.
		pages, errs := make([]*proto.DescribeTransactionsResponse, len(t.Partitions)), make([]error, len(t.Partitions))
		fetch := func(number int, after string) {
			pages[number], errs[number] = a.transactionsPage(ctx,
				&proto.DescribeTransactionsRequest{Partition: uint32(number), After: after, OpenOnly: openOnly})
		}
		var fetching sync.WaitGroup
		for number := range pages {
			fetching.Go(func() { fetch(number, "") })
		}
		fetching.Wait()
		for number := range pages {
			for errs[number] == nil {
				page := pages[number].Transactions
				for i := range page {
					if !yield(transactionOf(&page[i]), nil) {
						return
					}
				}
				if !pages[number].More || len(page) == 0 {
					break
				}
				fetch(number, page[len(page)-1].TransactionalID)
			}
			if errs[number] != nil {
				yield(Transaction{}, errs[number])
				return
			}
		}
	}
}

// transactionsPage returns a page of one coordinator's IDs. The page is empty if a partial Admin
// skips the coordinator.
func (a *Admin) transactionsPage(ctx context.Context,
	request *proto.DescribeTransactionsRequest) (*proto.DescribeTransactionsResponse, error) {
	wait := ctx
	if a.absent != nil && a.client.cluster.Several() {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, partialWait(ctx))
		defer cancel()
	}
	page, err := askPartition[proto.DescribeTransactionsResponse](wait, a, proto.TransactionsTopic, request.Partition,
		func(*cluster.Topic) proto.Message { return request })
	if err == nil || a.absent == nil || ctx.Err() != nil || !leaderless(err) && wait.Err() == nil {
		return page, err
	}
	a.absent.mu.Lock()
	defer a.absent.mu.Unlock()
	a.absent.coordinators = append(a.absent.coordinators, request.Partition)
	return &proto.DescribeTransactionsResponse{}, nil
}

// DescribeTransaction describes a transactional ID with the partitions of its open or unfinished
// transaction. It returns [ErrUnknownTransaction] if the ID does not exist or has expired.
func (a *Admin) DescribeTransaction(ctx context.Context, id string) (Transaction, error) {
	if id == "" || !utf8.ValidString(id) {
		return Transaction{}, ErrInvalidName.Errorf("the transactional ID is empty or is not valid UTF-8")
	}
	response, err := exchange[proto.DescribeTransactionsResponse](ctx, a.client, a.client.usualCall(txCoordinator(&id)),
		&proto.DescribeTransactionsRequest{TransactionalID: id})
	if err != nil {
		return Transaction{}, err
	}
	if len(response.Transactions) != 1 {
		return Transaction{}, ErrInternal.Errorf("the broker returned %d results for 1 transactional ID",
			len(response.Transactions))
	}
	return transactionOf(&response.Transactions[0]), nil
}

// WatchProducer starts or ends a [proto.ProducerWatch] at a partition of [proto.TransactionsTopic], and
// reports whether the coordinator has the watch. It is intended for backup tools.
func (a *Admin) WatchProducer(ctx context.Context, coordinator uint32,
	watch proto.ProducerWatch) (_ []TransactionPartition, found bool, _ error) {
	page, err := a.transactionsPage(ctx, &proto.DescribeTransactionsRequest{Partition: coordinator, PageMax: 1, Watch: &watch})
	if err != nil || len(page.Transactions) == 0 {
		return nil, false, err
	}
	return page.Transactions[0].Partitions, true, nil
}

// AbortTransaction aborts an open transaction, as its timeout would. t comes from ListTransactions
// or DescribeTransaction. If its producer no longer has an open transaction, AbortTransaction returns
// [ErrInvalidTransactionState].
func (a *Admin) AbortTransaction(ctx context.Context, t Transaction) error {
	_, err := exchange[proto.AbortTransactionResponse](ctx, a.client, a.client.usualCall(txCoordinator(&t.ID)),
		&proto.AbortTransactionRequest{TransactionalID: t.ID, ProducerID: t.ProducerID,
			ProducerEpoch: t.ProducerEpoch})
	return err
}
