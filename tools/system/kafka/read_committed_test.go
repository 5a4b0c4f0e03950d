package kafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// sendTo produces values to one partition of the topic "orders".
func sendTo(t *testing.T, c *kgo.Client, partition int32, values ...string) {
	t.Helper()
	for _, v := range values {
		must(t, c.ProduceSync(within(t), &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(v)}).FirstErr())
	}
}

func expectPolled(t *testing.T, c *kgo.Client, want ...string) {
	t.Helper()
	var got []string
	for ctx := within(t); len(got) < len(want); {
		fetches := c.PollFetches(ctx)
		must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Fatalf("read %q, want %q", got, want)
	}
}

// pulsectl reads, measures and backs up a partition that has an open transaction, and then one that
// ends in a gap.
func TestNativeToolsReadOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	createTopic(t, newClient(t, b), "orders", 1)
	producer := newClient(t, b, kgo.TransactionalID("writer"), kgo.TransactionTimeout(responseWait))
	expectOutput := func(want string, arguments ...string) {
		t.Helper()
		if got := b.pulsectl("", arguments...); got != want {
			t.Errorf("pulsectl %v printed %q, want %q", arguments, got, want)
		}
	}
	b.pulsectl("plain\n", "produce", "orders")
	must(t, producer.BeginTransaction())
	sendTo(t, producer, 0, "one", "two")
	const blocked = `1 (?s).*partition 0 at offset 1: an open transaction blocks the remaining messages`
	b.Ctl.Expect("--timeout 2s consume orders", blocked)
	b.Ctl.Expect("--timeout 2s consume orders --from 2", blocked)

	directory := t.TempDir()
	b.Ctl.Expect("--timeout 2s backup "+directory, "1 transaction") // it waits for the transaction

	must(t, producer.EndTransaction(within(t), kgo.TryCommit))
	must(t, producer.BeginTransaction())
	sendTo(t, producer, 0, "aborted")
	must(t, producer.EndTransaction(within(t), kgo.TryAbort))
	b.pulsectl("", "backup", directory) // waits for the markers
	expectOutput("plain\none\ntwo\n", "consume", "orders")
	expectOutput("", "consume", "orders", "--from", "3")
	if got := b.pulsectl("", "consume", "orders", "-g", "readers", "-n", "3"); !strings.Contains(got, "two") {
		t.Errorf("the group read %q", got)
	}
	client, err := pulsemq.Connect(within(t), b.native)
	must(t, err)
	defer client.Close()
	processtest.Eventually(t, func() bool {
		offsets, err := client.Admin().GroupOffsets(within(t), "readers")
		must(t, err)
		return len(offsets) == 1 && offsets[0].Lag() == 0
	})

	b.pulsectl("", "topic", "delete", "orders")
	b.pulsectl("", "restore", directory)
	expectOutput("plain\none\ntwo\n", "consume", "orders")
}

func TestFollowerServesBothIsolationLevels(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, "broker.rack=near")
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	plain := newClient(t, nodes[0], manual)
	sendTo(t, plain, 0, "plain")
	if leader, _, _ := plain.PartitionLeader("orders", 0); leader == 3 {
		transferLeader(t, nodes[0], "orders", 0, 1)
	}
	nearby := func(level kgo.IsolationLevel) (*kgo.Client, *batchSource) {
		source := new(batchSource)
		c := newClient(t, nodes[0], kgo.ConsumeTopics("orders"), kgo.Rack("near"), kgo.WithHooks(source),
			kgo.FetchMaxWait(100*time.Millisecond), kgo.FetchIsolationLevel(level))
		expectPolled(t, c, "plain")
		return c, source
	}
	committed, committedFrom := nearby(kgo.ReadCommitted())
	uncommitted, uncommittedFrom := nearby(kgo.ReadUncommitted())
	processtest.Eventually(t, func() bool {
		sendTo(t, plain, 0, "plain")
		expectPolled(t, committed, "plain")
		expectPolled(t, uncommitted, "plain")
		return committedFrom.node.Load() == 3 && uncommittedFrom.node.Load() == 3
	})

	producer := newClient(t, nodes[0], manual, kgo.TransactionalID("writer"), kgo.TransactionTimeout(responseWait))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		must(t, producer.BeginTransaction())
		sendTo(t, producer, 0, "inside")
		sendTo(t, plain, 0, "after")
		expectPolled(t, uncommitted, "inside", "after")
		must(t, producer.EndTransaction(within(t), end))
		if end == kgo.TryCommit {
			expectPolled(t, committed, "inside", "after")
		} else {
			expectPolled(t, committed, "after")
		}
	}
}
