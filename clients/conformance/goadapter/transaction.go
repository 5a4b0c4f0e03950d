package goadapter

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// transaction is a call of Transact whose function waits until the scenario ends it.
type transaction struct {
	adapter *Adapter
	tx      *pulsemq.Tx
	returns chan error // what the function returns
	result  chan error // what Transact returns
}

func (a *Adapter) newTransaction(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	t := &transaction{adapter: a, returns: make(chan error), result: make(chan error, 1)}
	started := make(chan *pulsemq.Tx)
	options := given(f, map[string]pulsemq.TxOption{
		"transaction_timeout": pulsemq.TxTimeout(f.Duration("transaction_timeout"))})
	go func() {
		t.result <- c.Transact(context.Background(), func(tx *pulsemq.Tx) error {
			started <- tx
			return <-t.returns
		}, options...)
	}()
	t.tx = <-started
	return t, nil
}

func (t *transaction) call(_ context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "submit":
		var err error
		for _, value := range f.List("values") {
			err = errors.Join(err, t.tx.Send(message(f, value)))
		}
		return accepted(err), nil
	case "ack":
		switch from, _ := t.adapter.objects.Load(f["from"]); from := from.(type) {
		case *queue:
			return accepted(t.tx.Ack(from.open.forget(target(&from.open, from.last, f)))), nil
		case *group:
			return accepted(t.tx.AckRecord(from.member, from.open.forget(target(&from.open, from.last, f)))), nil
		}
	case "commit":
		return t.end(nil), nil
	case "abort":
		return t.end(errors.New("refused")), nil
	}
	return nil, errUnsupported
}

// target returns the held message that a request names, or else the last one.
func target[M comparable](open *openMessages[M], last M, f line.Fields) M {
	if f.Has("offset") {
		return open.find(f, f.Int("offset"))
	}
	return last
}

func accepted(err error) line.Fields { return line.Fields{"accepted": fmt.Sprint(err == nil)} }

func (t *transaction) end(returned error) line.Fields {
	t.returns <- returned
	switch err := <-t.result; {
	case err == nil:
		return line.Fields{"outcome": "committed"}
	case errors.Is(err, pulsemq.ErrOutcomeUnknown):
		return line.Fields{"outcome": "unknown", "text": err.Error()}
	case errors.Is(err, pulsemq.ErrTransactionAborted), err == returned:
		return line.Fields{"outcome": "aborted", "cause": errorName(err), "text": err.Error()}
	default:
		return line.Fields{"error": errorName(err), "text": err.Error()}
	}
}

// transactions counts the open transactions that have written to a topic, and aborts them on request.
func (c client) transactions(ctx context.Context, f line.Fields) (line.Fields, error) {
	admin, open := c.Admin(), 0
	for t, err := range admin.ListTransactions(ctx, true) {
		if err == nil {
			t, err = admin.DescribeTransaction(ctx, t.ID)
		}
		if errors.Is(err, pulsemq.ErrUnknownTransaction) {
			continue // it has ended since it was listed
		}
		if err == nil && t.State == pulsemq.TransactionOpen && slices.ContainsFunc(t.Partitions,
			func(p pulsemq.TransactionPartition) bool { return p.Topic == f["topic"] }) {
			if open++; f.Has("abort") {
				err = admin.AbortTransaction(ctx, t)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return line.Fields{"open": fmt.Sprint(open)}, nil
}
