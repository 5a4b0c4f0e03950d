package kafka

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// pipeline is the harness of the exactly-once tests. It feeds the numbers 0, 1, 2 and so on to the
// topic "input" of a three-node cluster. An application in the group "pipeline" must write one record
// for each number to the topic "output", with the number as the first word of its value.
type pipeline struct {
	t         *testing.T
	nodes     []*broker
	addresses string // of all nodes, for bootstrap.servers

	start func() *program // starts a new process of the application
	app   *program

	sent      atomic.Int64 // numbers so far
	stopInput func()
	output    *committedOutput // read throughout the test
}

const (
	pipelinePartitions = 3
	inputInterval      = 50 * time.Millisecond
	// backlogMax is how many intervals the input may be ahead of the output, so that a slow machine catches up.
	backlogMax = 200
)

// position identifies a record of the topic "output".
type position struct {
	partition int32
	offset    int64
}

func newPipeline(t *testing.T) *pipeline {
	installed(t)
	t.Parallel()
	return startPipeline(t, startCluster(t), 1)
}

// startPipeline sends some numbers in each inputInterval.
func startPipeline(t *testing.T, nodes []*broker, perInterval int64) *pipeline {
	p := &pipeline{t: t, nodes: nodes}
	var addresses []string
	for _, b := range awaitBrokers(t, nodes[0], len(nodes)).Brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	}
	p.addresses = strings.Join(addresses, ",")
	createTopic(t, p.client(), "input", pipelinePartitions)
	createTopic(t, p.client(), "output", pipelinePartitions)
	p.output = p.readCommitted()
	p.startInput(perInterval)
	return p
}

func (p *pipeline) client(options ...kgo.Opt) *kgo.Client {
	return newClient(p.t, p.nodes[0], append(options, kgo.SeedBrokers(strings.Split(p.addresses, ",")...))...)
}

// java returns the command for an application. A killed JVM does not delete its temporary files.
func (p *pipeline) java(profile string, arguments ...string) []string {
	return java(p.t, profile, append([]string{"-Xmx256m", "-Djava.io.tmpdir=" + p.t.TempDir()}, arguments...)...)
}

func (p *pipeline) startInput(perInterval int64) {
	producer := p.client(kgo.DefaultProduceTopic("input"))
	ctx, cancel := context.WithCancel(context.Background())
	var sender sync.WaitGroup
	sender.Go(func() {
		defer func(began time.Time) {
			p.t.Logf("%d inputs, %.0f per second", p.sent.Load(), float64(p.sent.Load())/time.Since(began).Seconds())
		}(time.Now())
		for tick := time.Tick(inputInterval); ctx.Err() == nil; <-tick {
			if p.sent.Load()-p.output.complete.Load() >= backlogMax*perInterval {
				continue
			}
			for range perInterval {
				number := strconv.FormatInt(p.sent.Add(1)-1, 10)
				// A send that fails shows as missing output.
				producer.Produce(p.t.Context(), kgo.KeyStringRecord(number, number), nil)
			}
		}
	})
	p.stopInput = func() {
		cancel()
		sender.Wait()
	}
	p.t.Cleanup(p.stopInput)
}

// run starts the application, kills it, and then kills brokers. The input keeps flowing.
func (p *pipeline) run(start func() *program) {
	p.start, p.app = start, start()
	p.awaitProgress("before the first kill")
	p.killApplication()
	p.killBrokers()
}

// awaitProgress waits for the output of all input so far, and of some that is yet to be sent.
func (p *pipeline) awaitProgress(when string) {
	p.t.Helper()
	count, began := p.sent.Load()+20, time.Now()
	processtest.Eventually(p.t, func() error { return processtest.Want(p.output.poll() >= count, "no output %s", when) })
	p.t.Logf("%s: %d inputs were processed after %.1f s", when, count, time.Since(began).Seconds())
}

// killApplication kills and restarts the application, until a kill has left an aborted record. The
// first kill nearly always does, but a commit may have been on its way, or in a Flink checkpoint.
func (p *pipeline) killApplication() {
	for range 5 {
		open := p.freezeInTransaction()
		p.kill()
		p.expectUncommitted(open.first)
		p.app = p.start()
		p.awaitProgress("after killing the application")
		if !p.isCommitted(open.first) {
			return
		}
	}
	p.t.Fatal("every interrupted transaction was committed, want an aborted one")
}

// kill ends the application as a crash does.
func (p *pipeline) kill() {
	must(p.t, p.app.Process.Kill())
	_ = p.app.Wait() // reports the signal
}

// killBrokers kills one node at a time during a transaction, until each role has failed over. The
// application must make progress both without the node and after its return.
func (p *pipeline) killBrokers() {
	for roles := []string{"transaction coordinator", "partition leader", "group coordinator"}; len(roles) > 0; {
		open := p.freezeInTransaction()
		group, _ := coordinatorOf(p.t, p.nodes, "pipeline")
		holders := map[string]*broker{"transaction coordinator": open.coordinator,
			"partition leader": open.leader, "group coordinator": group}
		victim := holders[roles[0]]
		lost := slices.DeleteFunc(slices.Clone(roles), func(role string) bool { return holders[role] != victim })
		roles = without(roles, lost)

		victim.Crash()
		must(p.t, p.app.Process.Signal(syscall.SIGCONT))
		p.awaitProgress("after killing the " + strings.Join(lost, " and "))
		victim.restart()
		for _, b := range p.nodes {
			awaitBrokers(p.t, b, len(p.nodes))
		}
		p.awaitProgress("after restarting the node")
	}
}

// openTransaction is a transaction that has written to the topic "output" and has not ended.
type openTransaction struct {
	first       position // of its first record in one partition
	leader      *broker  // of that partition
	coordinator *broker
}

// freezeInTransaction suspends the application at a moment when it has an open transaction.
func (p *pipeline) freezeInTransaction() (open openTransaction) {
	processtest.Eventually(p.t, func() (found bool) {
		p.output.poll() // keeps the input flowing
		must(p.t, p.app.Process.Signal(syscall.SIGSTOP))
		if open, found = p.findOpenTransaction(); !found {
			must(p.t, p.app.Process.Signal(syscall.SIGCONT))
		}
		return found
	})
	return open
}

// findOpenTransaction asks every node. Only a partition's leader describes its producers, and only
// a transaction's coordinator lists it.
func (p *pipeline) findOpenTransaction() (openTransaction, bool) {
	for _, leader := range p.nodes {
		for producer, first := range p.openWrites(leader) {
			for _, coordinator := range p.nodes {
				listed := p.ask(coordinator, &kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing"},
					ProducerIDFilters: []int64{producer}}).(*kmsg.ListTransactionsResponse)
				if len(listed.TransactionStates) > 0 {
					return openTransaction{first, leader, coordinator}, true
				}
			}
		}
	}
	return openTransaction{}, false
}

// openWrites returns, by producer ID, where open transactions start in the partitions that a node leads.
func (p *pipeline) openWrites(b *broker) map[int64]position {
	writes := make(map[int64]position)
	response := p.ask(b, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
		{Topic: "output", Partitions: []int32{0, 1, 2}}}}).(*kmsg.DescribeProducersResponse)
	for _, partition := range response.Topics[0].Partitions {
		for _, producer := range partition.ActiveProducers {
			if producer.CurrentTxnStartOffset >= 0 {
				writes[producer.ProducerID] = position{partition.Partition, producer.CurrentTxnStartOffset}
			}
		}
	}
	return writes
}

func (p *pipeline) ask(b *broker, request kmsg.Request) kmsg.Response {
	c := dial(p.t, b.kafka)
	defer c.Close()
	return c.ask(request)
}

// expectUncommitted checks that a read_uncommitted consumer gets the record at a position.
func (p *pipeline) expectUncommitted(at position) {
	c := p.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"output": {at.partition: kgo.NewOffset().At(at.offset)}}))
	defer c.Close()
	fetches := c.PollRecords(within(p.t), 1)
	must(p.t, fetches.Err())
	if got := fetches.Records()[0].Offset; got != at.offset {
		p.t.Fatalf("read_uncommitted got offset %d, want the record at %+v", got, at)
	}
}

// isCommitted waits until the read_committed consumer has passed a position, and reports whether it
// got a record there.
func (p *pipeline) isCommitted(at position) bool {
	processtest.Eventually(p.t, func() bool {
		p.output.poll()
		return p.output.next[at.partition] > at.offset
	})
	return slices.ContainsFunc(p.output.records, func(r *kgo.Record) bool {
		return position{r.Partition, r.Offset} == at
	})
}

// finish stops the input, and checks with a new consumer that the whole topic has each input exactly
// once. That consumer reaches the end only if no transaction is left open. It returns the records.
func (p *pipeline) finish() []*kgo.Record {
	p.stopInput()
	processtest.Eventually(p.t, func() bool { return p.output.poll() == p.sent.Load() })
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "output"}}
	for partition := range int32(pipelinePartitions) {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	admin, again := p.client(), p.readCommitted()
	processtest.Eventually(p.t, func() bool {
		again.poll()
		ends, err := request.RequestWith(within(p.t), admin)
		must(p.t, err)
		return !slices.ContainsFunc(ends.Topics[0].Partitions,
			func(end kmsg.ListOffsetsResponseTopicPartition) bool {
				return end.ErrorCode != 0 || again.next[end.Partition] < end.Offset
			})
	})
	if sent := p.sent.Load(); again.complete.Load() != sent || len(again.records) != int(sent) {
		p.t.Fatalf("a new consumer got %d records, and all inputs below %d; want %d",
			len(again.records), again.complete.Load(), sent)
	}
	return again.records
}

// committedOutput is what a read_committed consumer has received from the topic "output".
type committedOutput struct {
	t        *testing.T
	consumer *kgo.Client
	records  []*kgo.Record
	next     [pipelinePartitions]int64 // offsets
	byNumber map[int64]position
	complete atomic.Int64 // all numbers below this have arrived
}

func (p *pipeline) readCommitted() *committedOutput {
	return &committedOutput{t: p.t, byNumber: make(map[int64]position),
		consumer: p.client(kgo.ConsumeTopics("output"), readCommitted, kgo.KeepControlRecords())}
}

// poll takes the records that have arrived, fails the test on a duplicate, and returns o.complete.
func (o *committedOutput) poll() int64 {
	ctx, cancel := context.WithTimeout(o.t.Context(), 10*time.Millisecond)
	defer cancel()
	fetches := o.consumer.PollFetches(ctx)
	if err := fetches.Err(); err != ctx.Err() {
		must(o.t, err)
	}
	for r := range fetches.RecordsAll() {
		if o.next[r.Partition] = r.Offset + 1; r.Attrs.IsControl() {
			continue
		}
		word, _, _ := strings.Cut(string(r.Value), " ")
		number, err := strconv.ParseInt(word, 10, 64)
		must(o.t, err)
		at := position{r.Partition, r.Offset}
		if first, seen := o.byNumber[number]; seen {
			o.t.Fatalf("input %d is in the output twice, at %+v and %+v", number, first, at)
		}
		o.byNumber[number], o.records = at, append(o.records, r)
	}
	for next := o.complete.Load(); ; next = o.complete.Add(1) {
		if _, seen := o.byNumber[next]; !seen {
			return next
		}
	}
}
