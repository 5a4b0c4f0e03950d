package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// cmdTransaction starts a transaction that stays open until the script ends. It sets TRANSACTION to
// the transactional ID once the coordinator knows about its records, and COORDINATOR to the ID's
// partition of the transactions topic.
func cmdTransaction(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	options := []pulsemq.ClientOption{pulsemq.ClientName("billing\x1b[2J\n")}
	if len(args) > 1 {
		options = append(options, pulsemq.ClientUser(args[1], strings.TrimSpace(ts.ReadFile(args[1]+".secret"))))
	}
	client, err := pulsemq.Connect(ctx, ts.Getenv(brokersEnv), options...)
	ts.Defer(cancel)
	ts.Check(err)
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- client.Transact(ctx, func(tx *pulsemq.Tx) error {
			for range 2 { // the SDK sends the first message when the second does not fit in its batch
				if err := tx.Send(&pulsemq.Message{Topic: args[0], Value: make([]byte, 300_000)}); err != nil {
					return err
				}
			}
			<-ctx.Done()
			return ctx.Err()
		}, pulsemq.TxTimeout(10*time.Minute))
	}()
	ts.Defer(func() {
		cancel()
		client.Close()
		<-ended
	})
	for {
		for t, err := range client.Admin().ListTransactions(ctx, true) {
			if ts.Check(err); t.PartitionCount > 0 && t.State == pulsemq.TransactionOpen {
				ts.Setenv("TRANSACTION", t.ID)
				ts.Setenv("COORDINATOR", fmt.Sprint(proto.TransactionCoordinator(t.ID, core.TransactionsPartitions)))
				return
			}
		}
		select {
		case err := <-ended:
			ts.Fatalf("the transaction ended: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// cmdCommit commits a transaction that sends one message to each of the given topics.
func cmdCommit(ts *testscript.TestScript, _ bool, topics []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	client, err := pulsemq.Connect(ctx, ts.Getenv(brokersEnv))
	ts.Check(err)
	defer client.Close()
	ts.Check(client.Transact(ctx, func(tx *pulsemq.Tx) error {
		for _, topic := range topics {
			if err := tx.Send(&pulsemq.Message{Topic: topic, Value: []byte("committed")}); err != nil {
				return err
			}
		}
		return nil
	}))
}
