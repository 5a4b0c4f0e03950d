package pulsemqtest

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The tests share the broker that the repository's other tests use.
func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() {
		must(0, flag.Set("test.skip", "^Test")) // they all start a broker
	} else {
		must(0, os.Setenv("PULSEMQ_BIN", must(process.Broker())))
	}
	m.Run()
}

func TestTheBrokerIsBuiltIfNoneIsInstalled(t *testing.T) {
	if _, err := exec.LookPath("pulsemq"); err == nil {
		t.Skip("it needs a PATH without pulsemq")
	}
	t.Setenv("PULSEMQ_BIN", "")
	t.Chdir(t.TempDir())
	Start(t, Options{Topics: []string{"t"}})
}

func TestMessagesAreCompleteAfterARestart(t *testing.T) {
	b := Start(t, Options{Topics: []string{"t"}, Settings: []string{"partitions.default-count=1"}})
	producer := must(b.Connect().NewProducer())
	sent := append(make([]pulsemq.Message, 1000), // one page
		pulsemq.Message{Key: []byte{0xff}, Value: bytes.Repeat([]byte{0xfe}, 500_000)},
		pulsemq.Message{Key: []byte("k"), Value: []byte{}, Headers: []pulsemq.Header{{Key: "h", Value: []byte{0xfd}}}})
	for _, m := range sent {
		m.Topic = "t"
		must(0, producer.SendAsync(t.Context(), &m, nil))
	}
	must(0, producer.Close(t.Context()))
	address := b.Address()
	b.Kill()
	b.Restart()
	records := b.Messages("t")
	if len(records) != len(sent) || b.Address() != address {
		t.Fatalf("got %d messages at %s, want %d at %s", len(records), b.Address(), len(sent), address)
	}
	for i, r := range records {
		if !reflect.DeepEqual(pulsemq.Message{Key: r.Key, Value: r.Value, Headers: r.Headers}, sent[i]) {
			t.Fatalf("message %d differs from the one that was sent", i)
		}
	}
}

func TestThreeNodesHoldThreeReplicas(t *testing.T) {
	admin := Start(t, Options{Nodes: 3}).Connect().Admin()
	if _, err := admin.CreateTopic(t.Context(), pulsemq.TopicSpec{Name: "t", Replicas: 3}); err != nil {
		t.Fatal(err)
	}
}

func TestABusyGroupIsNotIdle(t *testing.T) {
	b := Start(t, Options{})
	ctx, client := t.Context(), b.Connect()
	wantBusy := func(group, reason string) {
		t.Helper()
		if err := b.api().waitUntilIdle(group, 0); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want an error with %q", err, reason)
		}
	}
	must(client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "t"}))
	must(must(client.NewProducer()).Send(ctx, &pulsemq.Message{Topic: "t"}))
	wantBusy("typo", `group "typo" is not idle`)
	wantBusy("t", "1 ready")
	job := must(must(client.NewQueueConsumer("t", pulsemq.QueueTopics("t"))).Poll(ctx))
	wantBusy("t", "1 running")
	job.Reject("no address")
	b.WaitUntilIdle("t")
	if n := len(b.Messages("t.dead")); n != 1 {
		t.Errorf("got %d dead-lettered messages, want 1", n)
	}

	group := must(client.NewGroupConsumer("readers", pulsemq.GroupTopics("t"), pulsemq.GroupAutoCommit(0)))
	must(group.Poll(ctx))
	wantBusy("readers", "is not idle")
	must(0, group.Commit(ctx))
	b.WaitUntilIdle("readers")
}
