package pulsemq_test

import (
	"log/slog"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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

	var ended *pulsemq.Tx
	processtest.Must(t, client.Transact(ctx, func(tx *pulsemq.Tx) error {
		ended = tx
		return nil
	}))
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
