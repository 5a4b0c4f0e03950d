package pulsemq_test

import (
	"log/slog"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestRealBrokerSilentMistakesAreLogged(t *testing.T) {
	t.Parallel()
	var log lines
	client := processtest.Start(t, "topics.auto-create=true").
		Connect(pulsemq.ClientLogger(slog.New(slog.NewTextHandler(&log, nil))))
	ctx := within(t)
	logged := func(text string) {
		t.Helper()
		processtest.Eventually(t, func() bool { return strings.Contains(log.String(), text) })
	}
	_, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("ordres"))
	processtest.Must(t, err)
	logged("topic=ordres")
	if topics, err := client.Admin().ListTopics(ctx); len(topics) > 0 || err != nil {
		t.Fatalf("got %v and %v; a worker must not create its topic", topics, err)
	}

	producer, err := client.NewProducer()
	processtest.Must(t, err)
	var records []pulsemq.Record
	var group *pulsemq.GroupConsumer
	for range 2 {
		_, err = producer.Send(ctx, &pulsemq.Message{Topic: "orders", Key: []byte("k")})
		if processtest.Must(t, err); group == nil {
			group, err = client.NewGroupConsumer("readers", pulsemq.GroupTopics("orders"))
			processtest.Must(t, err)
		}
		polled, err := group.Poll(ctx)
		processtest.Must(t, err)
		records = append(records, polled...)
	}
	var ended *pulsemq.Tx
	processtest.Must(t, client.Transact(ctx, func(tx *pulsemq.Tx) error {
		ended = tx
		return tx.AckRecord(group, &records[0])
	}))
	logged("GroupAutoCommit(0)")
	ended.Send(&pulsemq.Message{Topic: "orders"})
	logged("after its transaction had ended")
}

func TestRealBrokerMembersCreateTheirTopicsOnRequest(t *testing.T) {
	t.Parallel()
	client, ctx := processtest.Start(t, "topics.auto-create=true").Connect(), within(t)
	_, err := client.NewGroupConsumer("readers", pulsemq.GroupTopics("orders"), pulsemq.GroupAutoCreate())
	processtest.Must(t, err)
	_, err = client.NewQueueConsumer("workers", pulsemq.QueueTopics("emails"), pulsemq.QueueAutoCreate())
	processtest.Must(t, err)
	processtest.Eventually(t, func() bool {
		topics, err := client.Admin().ListTopics(ctx)
		processtest.Must(t, err)
		return len(topics) == 2
	})
}
