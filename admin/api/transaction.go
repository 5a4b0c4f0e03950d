package api

import (
	"context"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// TransactionPath names a transactional ID.
type TransactionPath struct {
	ID string `path:"id" doc:"The transactional ID. Write a slash as %2F."`
}

// Transactions is a page of transactions.
type Transactions struct {
	List[operate.Transaction]
	Missing string `json:"missing,omitempty" doc:"Set if the list is incomplete. It names the coordinators that are unavailable."`
}

// TransactionAbort is a request to abort an ID's open transaction.
type TransactionAbort struct {
	Confirmation
	ProducerEpoch *int16 `json:"producer_epoch,omitempty" doc:"Abort only if the ID still has this epoch. Pass the value from the dry run, so that a later transaction with a new epoch is not aborted instead."`
}

// AbortedTransaction is a transaction that was aborted, or would be.
type AbortedTransaction struct {
	Transaction operate.Transaction `json:"transaction" doc:"The transaction before the abort."`
	Executed    bool                `json:"executed"`
}

func (a *API) transactionRoutes() {
	route(a, view, operation("GET /transactions", "listTransactions",
		"List the open and unfinished transactions"), listTransactions)
	route(a, view, operation("GET /transactions/{id}", "getTransaction",
		"Describe a transactional ID's current or last transaction"), getTransaction)
	route(a, all, operation("POST /transactions/{id}/abort", "abortTransaction",
		"Abort an open transaction"), abortTransaction)
}

func listTransactions(ctx context.Context, c *caller, in *struct {
	Paging
	All   bool   `query:"all" doc:"Also list transactional IDs whose last transaction has finished."`
	Topic string `query:"topic" doc:"List only the transactions that have messages, offsets or acks in this topic."`
}) (Transactions, error) {
	a := c.Admin().Partial()
	listed, err := operate.ListTransactions(ctx, a, in.All, in.Topic)
	if err != nil {
		return Transactions{}, err
	}
	page := pageOf(&in.Paging, listed, func(t pulsemq.Transaction) string { return t.ID })
	items, err := operate.DescribeTransactions(ctx, a, page.Items)
	return Transactions{List[operate.Transaction]{items, page.Next}, textOf(a.Missing())}, err
}

func getTransaction(ctx context.Context, c *caller, in *TransactionPath) (operate.Transaction, error) {
	return operate.DescribeTransaction(ctx, c.Admin(), in.ID)
}

func abortTransaction(ctx context.Context, c *caller, in *struct {
	TransactionPath
	Body TransactionAbort
}) (AbortedTransaction, error) {
	t, err := operate.DescribeTransaction(ctx, c.Admin(), in.ID)
	switch epoch := in.Body.ProducerEpoch; {
	case err != nil:
	case epoch != nil && *epoch != t.ProducerEpoch:
		err = pulsemq.ErrInvalidTransactionState.Errorf(
			"that transaction has already ended: transactional ID %q has epoch %d, not %d", t.ID,
			t.ProducerEpoch, *epoch)
	default:
		err = operate.AbortTransaction(ctx, c.Admin(), &t, in.Body.Execute)
	}
	return AbortedTransaction{t, in.Body.Execute}, err
}
