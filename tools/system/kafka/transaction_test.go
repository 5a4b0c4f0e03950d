package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// transactionProtocols has the client options for both of Kafka's transaction protocols.
var transactionProtocols = map[string][]kgo.Opt{
	"kip-890": nil,
	"old":     {kgo.MaxVersions(kversion.V3_6_0())},
}

func TestTransactions(t *testing.T) {
	t.Parallel()
	shared := startBroker(t, "broker.shards=2", "memory.limit=512MiB")
	for protocol, options := range transactionProtocols {
		b := &broker{kafka: shared.kafka, options: options}
		for name, test := range map[string]func(*testing.T, *broker, string){
			"commit-and-abort": testCommitAndAbort, "fencing": testFencing, "timeout": testTimeout,
			"pipeline": testPipeline, "limits": testLimits,
		} {
			name = protocol + "-" + name
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				createTopic(t, newClient(t, b), name, 2)
				test(t, b, name)
			})
		}
	}
	t.Run("late-request", func(t *testing.T) { testLateRequest(t, shared) })
	t.Run("excluded-features", func(t *testing.T) { testExcludedFeatures(t, shared) })
	t.Run("reserved-id", func(t *testing.T) {
		_, _, err := newClient(t, shared, kgo.TransactionalID("~mine")).ProducerID(within(t))
		if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("got %v, want an error that clients do not retry", err)
		}
	})
}

// newTransactional returns a producer whose timeouts and retries outlast a failover on a slow machine.
func newTransactional(t *testing.T, b *broker, id string, options ...kgo.Opt) *kgo.Client {
	return newClient(t, b, append([]kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(responseWait),
		kgo.RetryTimeout(responseWait), kgo.RequestRetries(1000),
		kgo.RecordPartitioner(kgo.ManualPartitioner())}, options...)...)
}

// begin starts a transaction and sends a value to partitions 0 and 1 of a topic.
func begin(t *testing.T, c *kgo.Client, topic, value string) {
	t.Helper()
	must(t, c.BeginTransaction())
	must(t, c.ProduceSync(within(t), &kgo.Record{Topic: topic, Value: []byte(value)},
		&kgo.Record{Topic: topic, Partition: 1, Value: []byte(value)}).FirstErr())
}

// expectValues checks the first values that a consumer with these options reads from partition 0.
func expectValues(t *testing.T, b *broker, topic, want string, options ...kgo.Opt) {
	t.Helper()
	reader := &broker{kafka: b.kafka, options: slices.Concat(b.options, options)}
	if got := read(t, reader, topic, atStart, len(strings.Fields(want))); strings.Join(got, " ") != want {
		t.Errorf("read %q, want %q", got, want)
	}
}

var readCommitted = kgo.FetchIsolationLevel(kgo.ReadCommitted())

func testCommitAndAbort(t *testing.T, b *broker, name string) {
	c := newTransactional(t, b, name)
	begin(t, c, name, "first")
	must(t, c.EndTransaction(within(t), kgo.TryCommit))
	begin(t, c, name, "aborted")
	must(t, c.EndTransaction(within(t), kgo.TryAbort))
	begin(t, c, name, "last")

	id, epoch, err := c.ProducerID(within(t))
	must(t, err)
	if bumped := epoch > 0; bumped != (b.options == nil) {
		t.Errorf("the third transaction has epoch %d, so the client uses the other protocol", epoch)
	}
	described, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}}).RequestWith(within(t), c)
	must(t, err)
	if d := described.TransactionStates[0]; d.State != "Ongoing" || d.ProducerID != id ||
		len(d.Topics) != 1 || len(d.Topics[0].Partitions) != 2 {
		t.Errorf("the transaction is described as %+v", d)
	}
	listed, err := (&kmsg.ListTransactionsRequest{ProducerIDFilters: []int64{id}, DurationFilterMillis: -1}).
		RequestWith(within(t), c)
	must(t, err)
	if l := listed.TransactionStates; len(l) != 1 || l[0].TransactionalID != name {
		t.Errorf("the transaction is listed as %+v", listed)
	}
	processtest.Eventually(t, func() bool {
		producers, err := (&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
			{Topic: name, Partitions: []int32{0}}}}).RequestWith(within(t), c)
		must(t, err)
		p := producers.Topics[0].Partitions[0].ActiveProducers
		return len(p) == 1 && p[0].ProducerID == id && p[0].CurrentTxnStartOffset >= 2
	})

	expectValues(t, b, name, "first aborted last")
	expectValues(t, b, name, "first", readCommitted)
	must(t, c.EndTransaction(within(t), kgo.TryCommit))
	expectValues(t, b, name, "first last", readCommitted)
}

func testFencing(t *testing.T, b *broker, name string) {
	zombie, successor := newTransactional(t, b, name), newTransactional(t, b, name)
	begin(t, zombie, name, "zombie")
	begin(t, successor, name, "successor")
	if err := zombie.EndTransaction(within(t), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the zombie's commit: got %v, want PRODUCER_FENCED", err)
	}
	must(t, successor.EndTransaction(within(t), kgo.TryCommit))
	expectValues(t, b, name, "successor", readCommitted)
}

func testTimeout(t *testing.T, b *broker, name string) {
	c := newTransactional(t, b, name, kgo.TransactionTimeout(500*time.Millisecond))
	must(t, c.BeginTransaction())
	// On a slow machine, the transaction can time out before the write is acknowledged.
	c.ProduceSync(within(t), &kgo.Record{Topic: name, Value: []byte("late")})
	spread(t, b, name, "plain")
	expectValues(t, b, name, "plain", readCommitted)
}

// testPipeline consumes, transforms and produces in transactions, and aborts every other one.
func testPipeline(t *testing.T, b *broker, input string) {
	admin, output := newClient(t, b), input+"-output"
	createTopic(t, admin, output, 1)
	for _, value := range []string{"a", "b", "c"} {
		spread(t, b, input, value)
	}
	s, err := kgo.NewGroupTransactSession(append([]kgo.Opt{kgo.SeedBrokers(b.kafka), kgo.TransactionalID(input),
		kgo.ConsumerGroup(input), kgo.ConsumeTopics(input), readCommitted,
		kgo.FetchMaxWait(50 * time.Millisecond)}, b.options...)...)
	must(t, err)
	defer s.Close()
	for attempt, done := 0, 0; done < 3; attempt++ {
		fetches := s.PollRecords(within(t), 1)
		must(t, fetches.Err())
		must(t, s.Begin())
		must(t, s.ProduceSync(within(t), &kgo.Record{Topic: output,
			Value: fmt.Appendf(nil, "%s!", fetches.Records()[0].Value)}).FirstErr())
		committed, err := s.End(within(t), attempt%2 == 1)
		if must(t, err); committed {
			done++
		}
	}
	expectValues(t, b, output, "a! b! c!", readCommitted)
	awaitCommitted(t, admin, input, input, 3)
}

// An old client gives up on a connection while its commit is still on the way, and commits again on
// another. The first commit must not end the next transaction when it finally arrives (KAFKA-17754).
func testLateRequest(t *testing.T, b *broker) {
	const id = "late"
	admin := newClient(t, b, kgo.TransactionalID(id), kgo.MaxVersions(kversion.V3_6_0()))
	createTopic(t, admin, id, 1)
	producer, epoch, err := admin.ProducerID(within(t))
	must(t, err)
	add := func(c conn) error {
		return kerr.ErrorForCode(c.ask(&kmsg.AddPartitionsToTxnRequest{TransactionalID: id,
			ProducerID: producer, ProducerEpoch: epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: id, Partitions: []int32{0}}},
		}).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode)
	}
	end := func(c conn, commit bool) error {
		return kerr.ErrorForCode(c.ask(&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer,
			ProducerEpoch: epoch, Commit: commit}).(*kmsg.EndTxnResponse).ErrorCode)
	}
	expectChallenge := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			t.Fatalf("%s: got %v, want CONCURRENT_TRANSACTIONS", what, err)
		}
	}
	abandoned := dial(t, b.kafka)
	abandoned.offered() // a connection that has just opened with ApiVersions is not challenged
	must(t, add(abandoned))

	current := dial(t, b.kafka)
	expectChallenge("the first request on another connection", end(current, true))
	must(t, end(current, true))
	must(t, add(current))
	expectChallenge("the late commit", end(abandoned, true))
	must(t, end(current, false)) // fails if the transaction is committed
}

// An open transaction survives the loss of its coordinator and of a partition's leader.
func testTransactionFailover(t *testing.T, b *broker, kill func()) {
	createTopic(t, newClient(t, b), "payments", 3)
	var producers []*kgo.Client
	for protocol, options := range transactionProtocols {
		for i := range 3 { // most likely on all three coordinators
			c := newTransactional(t, b, fmt.Sprint(protocol, i), options...)
			begin(t, c, "payments", fmt.Sprint(i > 0))
			producers = append(producers, c)
		}
	}
	kill()
	for i, c := range producers {
		must(t, c.EndTransaction(within(t), i%3 > 0))
	}
	expectValues(t, b, "payments", "true true true true", readCommitted)
}
