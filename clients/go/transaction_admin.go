package pulsemq

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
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
			if !errors.Is(err, ErrUnknownTopic) { // otherwise no transaction has run yet
				yield(Transaction{}, err)
			}
			return
		}
		for number := range uint32(len(t.Partitions)) {
			for after, more := "", true; more; {
				page, err := a.transactionsPage(ctx,
					&proto.DescribeTransactionsRequest{Partition: number, After: after, OpenOnly: openOnly})
				if err != nil {
					yield(Transaction{}, err)
					return
				}
				for i := range page.Transactions {
					after = page.Transactions[i].TransactionalID
					if !yield(transactionOf(&page.Transactions[i]), nil) {
						return
					}
				}
				more = page.More && len(page.Transactions) > 0
			}
		}
	}
}

func (a *Admin) transactionsPage(ctx context.Context,
	request *proto.DescribeTransactionsRequest) (*proto.DescribeTransactionsResponse, error) {
	return retried(ctx, a.client, func() (*proto.DescribeTransactionsResponse, error) {
		return askPartition[proto.DescribeTransactionsResponse](ctx, a, proto.TransactionsTopic,
			request.Partition, func(TopicID) proto.Message { return request })
	}, proto.TransactionsTopic)
}

// DescribeTransaction describes a transactional ID with the partitions of its open or unfinished
// transaction. It returns [ErrUnknownTransaction] if the ID does not exist or has expired.
func (a *Admin) DescribeTransaction(ctx context.Context, id string) (Transaction, error) {
	if id == "" {
		return Transaction{}, ErrInvalidName.Errorf("the transactional ID is empty")
	}
	answer, err := askTxCoordinator[proto.DescribeTransactionsResponse](ctx, a.client, id,
		&proto.DescribeTransactionsRequest{TransactionalID: id})
	if err != nil {
		return Transaction{}, err
	}
	if len(answer.Transactions) != 1 {
		return Transaction{}, ErrInternal.Errorf("the broker returned %d results for 1 transactional ID",
			len(answer.Transactions))
	}
	return transactionOf(&answer.Transactions[0]), nil
}

// AbortTransaction aborts an open transaction, as its timeout would. t comes from ListTransactions
// or DescribeTransaction. If its producer no longer has an open transaction, AbortTransaction returns
// [ErrInvalidTransactionState].
func (a *Admin) AbortTransaction(ctx context.Context, t Transaction) error {
	_, err := askTxCoordinator[proto.AbortTransactionResponse](ctx, a.client, t.ID,
		&proto.AbortTransactionRequest{TransactionalID: t.ID, ProducerID: t.ProducerID,
			ProducerEpoch: t.ProducerEpoch})
	return err
}

// askTxCoordinator calls a transactional ID's coordinator, and retries if the coordinator changes.
func askTxCoordinator[R any, P answerMessage[R]](ctx context.Context, c *Client, id string,
	request proto.Message) (*R, error) {
	return retried(ctx, c, func() (*R, error) {
		live, err := c.txCoordinator(ctx, id)
		if err != nil {
			return nil, err
		}
		answer, err := conn.Call[R, P](ctx, live, request)
		return answer, c.answeredBy(live.Hello.NodeID, err)
	}, proto.TransactionsTopic)
}
