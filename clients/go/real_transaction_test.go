package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The conformance scenarios cover what all SDKs share. These tests add what is specific to Go, and
// exactly-once processing under concurrency.
func TestRealBrokerTransactions(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	for name, test := range map[string]func(*txTest){
		"failures":  (*txTest).failuresCommitNothing,
		"end":       (*txTest).readToTheEndWaitsForAnOpenTransaction,
		"traced":    (*txTest).sendsAreTraced,
		"split":     (*txTest).largeTransactionIsSplit,
		"names":     (*txTest).namesAreReusedAndBounded,
		"unknown":   (*txTest).interruptedCommitIsUnknown,
		"resume":    (*txTest).newLoopSkipsARecordThatCommittedUnseen,
		"jobs":      (*txTest).jobsTakeEffectOnce,
		"dead":      (*txTest).abortedJobsAreDeadLettered,
		"records":   (*txTest).recordsTakeEffectOnce,
		"rewind":    (*txTest).firstAbortRewindsToTheStart,
		"rebalance": (*txTest).rebalanceWaitsForTheTransaction,
	} {
		t.Run(name, func(t *testing.T) {
			x := &txTest{T: t, ctx: within(t), in: name + "-in", out: name + "-out", address: b.Clients,
				observer: connect(t, b)}
			var err error
			x.client, err = pulsemq.Connect(x.ctx, b.Clients, pulsemq.ClientDial(x.dial))
			x.must(err)
			defer x.client.Close()
			x.create(x.out, 1)
			test(x)
		})
	}
}

// txTest is a client that reads the topic in and writes the topic out.
type txTest struct {
	*testing.T
	ctx              context.Context
	client, observer *pulsemq.Client
	address          string
	in, out          string
	atEnd            atomic.Pointer[func()] // runs in place of writing END_TRANSACTION
	atEnded          atomic.Pointer[func()] // runs before the client sees the response to it
}

type interceptedConn struct {
	net.Conn
	test *txTest
}

func (c interceptedConn) Write(p []byte) (int, error) {
	header, ok, _ := proto.DecodeFrameHeader(p, 1<<30)
	if f := c.test.atEnd.Load(); f != nil && ok && header.Command == proto.CommandEndTransaction {
		(*f)()
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c interceptedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	header, ok, _ := proto.DecodeFrameHeader(p[:n], 1<<30)
	if f := c.test.atEnded.Load(); f != nil && ok && header.Command == proto.CommandEndTransaction {
		(*f)()
	}
	return n, err
}

func (x *txTest) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	return interceptedConn{c, x}, err
}

func (x *txTest) must(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *txTest) want(err error, targets ...error) {
	x.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			x.Errorf("got %v, want an error that matches %v", err, target)
		}
	}
}

// create creates a topic. Settings alternate between keys and values.
func (x *txTest) create(topic string, partitions uint32, settings ...string) {
	config := map[string]string{}
	for pair := range slices.Chunk(settings, 2) {
		config[pair[0]] = pair[1]
	}
	_, err := x.observer.Admin().CreateTopic(x.ctx,
		pulsemq.TopicSpec{Name: topic, Partitions: partitions, Config: config})
	x.must(err)
}

func (x *txTest) transact(f func(*pulsemq.Tx) error) error {
	return x.client.Transact(x.ctx, f, pulsemq.TxTimeout(10*time.Minute))
}

func (x *txTest) message(value []byte) *pulsemq.Message {
	return &pulsemq.Message{Topic: x.out, Value: value}
}

// fill sends the numbers below n to the input topic.
func (x *txTest) fill(n int) {
	x.must(x.observer.Transact(x.ctx, func(tx *pulsemq.Tx) error {
		for i := range n {
			value := []byte(strconv.Itoa(i))
			tx.Send(&pulsemq.Message{Topic: x.in, Key: value, Value: value})
		}
		return nil
	}))
}

// read returns all the values of a topic with one partition, without padding.
func (x *txTest) read(topic string) (values []string) {
	x.must(x.observer.Transact(x.ctx, func(tx *pulsemq.Tx) error {
		return tx.Send(&pulsemq.Message{Topic: topic, Value: []byte("end")})
	}))
	consumer, err := x.observer.NewConsumer()
	x.must(err)
	defer consumer.Close()
	x.must(consumer.AssignTopic(x.ctx, topic, pulsemq.StartEarliest()))
	for r, err := range consumer.Records(x.ctx) {
		if x.must(err); string(r.Value) == "end" {
			return values
		}
		values = append(values, strings.TrimSpace(string(r.Value)))
	}
	x.Fatalf("the last message did not arrive after %q", values)
	return nil
}

// wantEachOnce checks that the output has each number below n once.
func (x *txTest) wantEachOnce(n int) {
	x.Helper()
	got, want := x.read(x.out), []string{}
	for i := range n {
		want = append(want, strconv.Itoa(i))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		x.Errorf("got %q, want each number below %d once", got, n)
	}
}

// write makes the transaction write a message that must never be delivered.
func (x *txTest) write(tx *pulsemq.Tx) {
	for range 2 {
		tx.Send(x.message(fmt.Appendf(nil, "%-140000s", "aborted")))
	}
}

func (x *txTest) group(name string) *pulsemq.GroupConsumer {
	g, err := x.client.NewGroupConsumer(name, pulsemq.GroupTopics(x.in),
		pulsemq.GroupAutoCommit(time.Millisecond))
	x.must(err)
	return g
}

var errRejected = errors.New("refused")

func (x *txTest) failuresCommitNothing() {
	var kept *pulsemq.Tx
	func() {
		defer func() {
			if cause := recover(); cause != errRejected {
				x.Errorf("the panic became %v", cause)
			}
		}()
		x.transact(func(tx *pulsemq.Tx) error {
			kept = tx
			x.write(tx)
			panic(errRejected)
		})
	}()
	x.want(kept.Send(x.message(nil)), pulsemq.ErrTxDone)
	x.want(kept.Ack(&pulsemq.QueueMessage{}), pulsemq.ErrTxDone)
	for cause, fail := range map[error]func(*pulsemq.Tx){
		pulsemq.ErrUnknownTopic:   func(tx *pulsemq.Tx) { tx.Send(&pulsemq.Message{Topic: "missing"}) },
		pulsemq.ErrBatchTooLarge:  func(tx *pulsemq.Tx) { tx.Send(x.message(make([]byte, 2<<20))) },
		pulsemq.ErrInvalidRequest: func(tx *pulsemq.Tx) { tx.Ack(&pulsemq.QueueMessage{}) },
		pulsemq.ErrInvalidPartition: func(tx *pulsemq.Tx) {
			tx.Send(&pulsemq.Message{Topic: x.out, Partition: pulsemq.PartitionNumber(1)})
		},
	} {
		x.want(x.transact(func(tx *pulsemq.Tx) error {
			x.write(tx)
			fail(tx)
			return nil
		}), pulsemq.ErrTransactionAborted, cause)
	}
	for _, excluded := range []*pulsemq.Message{{Topic: x.out, Delay: time.Hour}, {Topic: x.out, ID: "a"},
		{Topic: x.out, DeliverAt: time.Now().Add(time.Hour)}, {Topic: proto.TransactionsTopic}} {
		x.want(x.transact(func(tx *pulsemq.Tx) error {
			x.write(tx)
			tx.Send(excluded)
			return nil
		}), pulsemq.ErrTransactionAborted, pulsemq.ErrInvalidRequest)
	}
	x.want(x.client.Transact(x.ctx, func(tx *pulsemq.Tx) error { return tx.Send(x.message(nil)) },
		pulsemq.TxTimeout(2*time.Hour)), pulsemq.ErrTransactionAborted, pulsemq.ErrInvalidTimeout)
	x.want(x.client.Transact(x.ctx, func(*pulsemq.Tx) error { return nil }, pulsemq.TxTimeout(0)),
		pulsemq.ErrInvalidTimeout)
	x.wantEachOnce(0)
}

func (x *txTest) largeTransactionIsSplit() {
	x.create(x.in, 1, "max.message.bytes", "100000")
	var want []string
	x.must(x.transact(func(tx *pulsemq.Tx) error {
		for i := range 60 {
			want = append(want, strconv.Itoa(i))
			tx.Send(&pulsemq.Message{Topic: x.in, Value: fmt.Appendf(nil, "%-10000d", i)})
		}
		return nil
	}))
	if got := x.read(x.in); !slices.Equal(got, want) {
		x.Errorf("got %q, want %q", got, want)
	}
}

func (x *txTest) namesAreReusedAndBounded() {
	const timeout = 11 * time.Minute // tells this test's IDs from the others
	names := func() (n int) {
		for t, err := range x.observer.Admin().ListTransactions(x.ctx, false) {
			if x.must(err); t.Timeout == timeout {
				n++
			}
		}
		return n
	}
	send := func(i int) {
		if err := x.client.Transact(x.ctx, func(tx *pulsemq.Tx) error {
			return tx.Send(x.message([]byte(strconv.Itoa(i))))
		}, pulsemq.TxTimeout(timeout)); err != nil {
			x.Error(err)
		}
	}
	for i := range 5 {
		send(i)
	}
	if n := names(); n != 1 {
		x.Errorf("consecutive transactions used %d names", n)
	}
	var all sync.WaitGroup
	for i := 5; i < 400; i++ {
		all.Go(func() { send(i) })
	}
	if all.Wait(); names() > 256 {
		x.Errorf("concurrent transactions used %d names", names())
	}
	x.wantEachOnce(400)
}

func (x *txTest) interruptedCommitIsUnknown() {
	send := func(tx *pulsemq.Tx) error { return tx.Send(x.message([]byte("lost"))) }
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	x.atEnd.Store(new(func() { cancel() }))
	err := x.client.Transact(ctx, send)
	x.want(err, pulsemq.ErrOutcomeUnknown, context.Canceled)
	if errors.Is(err, pulsemq.ErrTransactionAborted) || pulsemq.Retriable(err) {
		x.Errorf("an unknown outcome looks like an abort: %v", err)
	}
	x.atEnd.Store(new(func() { go x.client.Close() }))
	x.want(x.transact(send), pulsemq.ErrOutcomeUnknown, pulsemq.ErrClosed)
	x.want(x.transact(send), pulsemq.ErrTransactionAborted, pulsemq.ErrClosed)
	x.wantEachOnce(0)
}

// A loop exits because its commit was canceled, but the broker had already committed.
func (x *txTest) newLoopSkipsARecordThatCommittedUnseen() {
	x.create(x.in, 1)
	x.fill(2)
	g := x.group(x.in)
	process := func(ctx context.Context) error {
		for r, err := range g.Records(x.ctx) {
			x.must(err)
			return x.client.Transact(ctx, func(tx *pulsemq.Tx) error {
				tx.AckRecord(g, r)
				return tx.Send(x.message(r.Value))
			}, pulsemq.TxTimeout(10*time.Minute))
		}
		return x.ctx.Err()
	}
	ctx, cancel := context.WithCancel(x.ctx)
	returned := make(chan struct{})
	x.atEnded.Store(new(func() {
		cancel()
		<-returned
	}))
	err := process(ctx)
	close(returned)
	x.want(err, pulsemq.ErrOutcomeUnknown)
	x.must(process(x.ctx))
	x.wantEachOnce(2)
}

// The handler swallows the errors of its transactions, which must not ack the jobs.
func (x *txTest) jobsTakeEffectOnce() {
	const jobs = 60
	x.create(x.in, 2, "queue.backoff.ms", "1")
	x.create("tiny", 1, "max.message.bytes", "1024")
	x.fill(jobs)
	worker, err := x.client.NewQueueConsumer(x.in, pulsemq.QueueTopics(x.in), pulsemq.QueueConcurrency(8))
	x.must(err)
	running, stop := context.WithCancel(x.ctx)
	defer stop()
	var committed atomic.Int32
	x.want(worker.Handle(running, func(_ context.Context, job *pulsemq.QueueMessage) error {
		if x.transact(func(tx *pulsemq.Tx) error {
			tx.Ack(job)
			x.want(job.Ack().Wait(x.ctx), pulsemq.ErrSettled)
			tx.Send(x.message(job.Value))
			switch job.Attempt {
			case 1:
				return errRejected
			case 2: // the broker rejects this while it holds the job
				tx.Send(&pulsemq.Message{Topic: "tiny", Value: make([]byte, 2000)})
			}
			return nil
		}) != nil {
			return nil
		}
		if job.Attempt != 3 {
			x.Errorf("job %s committed in attempt %d, want 3", job.Value, job.Attempt)
		}
		if committed.Add(1) == jobs {
			stop()
		}
		return nil
	}), context.Canceled)
	x.wantEachOnce(jobs)
}

// One job is rejected after an abort, and the other runs out of attempts.
func (x *txTest) abortedJobsAreDeadLettered() {
	x.create(x.in, 1, "queue.backoff.ms", "1", "queue.max.deliveries", "3", "dead.letter.topic", x.out)
	x.fill(2)
	worker, err := x.client.NewQueueConsumer(x.in, pulsemq.QueueTopics(x.in))
	x.must(err)
	go worker.Handle(x.ctx, func(_ context.Context, job *pulsemq.QueueMessage) error {
		return x.transact(func(tx *pulsemq.Tx) error {
			if tx.Ack(job); string(job.Value) == "0" {
				return pulsemq.Rejected(errRejected)
			}
			return tx.Send(&pulsemq.Message{Topic: x.in, ID: "rejected by the broker"})
		})
	})
	consumer, err := x.observer.NewConsumer()
	x.must(err)
	x.must(consumer.AssignTopic(x.ctx, x.out, pulsemq.StartEarliest()))
	attempts := map[string]string{}
	for r, err := range consumer.Records(x.ctx) {
		x.must(err)
		at := slices.IndexFunc(r.Headers, func(h pulsemq.Header) bool { return h.Key == "mq-attempts" })
		if attempts[string(r.Value)] = string(r.Headers[at].Value); len(attempts) == 2 {
			break
		}
	}
	if attempts["0"] != "1" || attempts["1"] != "3" {
		x.Errorf("the jobs were dead-lettered after %v attempts, want 1 and 3", attempts)
	}
}

// Two members share the records. Every fifth transaction aborts, and the loops ignore that.
func (x *txTest) recordsTakeEffectOnce() {
	const records = 80
	x.create(x.in, 4)
	x.fill(records)
	running, stop := context.WithCancel(x.ctx)
	defer stop()
	var started, committed atomic.Int32
	var members sync.WaitGroup
	for range 2 {
		g := x.group(x.in)
		members.Go(func() {
			for r, err := range g.Records(running) {
				if err != nil {
					x.Error(err)
					return
				}
				if x.transact(func(tx *pulsemq.Tx) error {
					tx.AckRecord(g, r)
					if tx.Send(x.message(r.Value)); started.Add(1)%5 == 0 {
						return errRejected
					}
					return nil
				}) == nil && committed.Add(1) == records {
					stop()
				}
			}
		})
	}
	members.Wait()
	x.wantEachOnce(records)
}

// The group has no committed offset, and the transaction fails before it can write.
func (x *txTest) firstAbortRewindsToTheStart() {
	x.create(x.in, 1)
	x.fill(3)
	g := x.group(x.in)
	records, err := g.Poll(x.ctx)
	x.must(err)
	canceled, cancel := context.WithCancel(x.ctx)
	cancel()
	x.want(x.client.Transact(canceled, func(tx *pulsemq.Tx) error { return tx.AckRecord(g, &records[0]) }),
		pulsemq.ErrTransactionAborted, context.Canceled)
	x.want(g.Commit(x.ctx), pulsemq.ErrInvalidTransactionState)
	if records, err = g.Poll(x.ctx); err != nil || records[0].Offset != 0 {
		x.Fatalf("after the abort, Poll returned %+v, %v", records, err)
	}

	ack := func(i int) error {
		return x.transact(func(tx *pulsemq.Tx) error { return tx.AckRecord(g, &records[i]) })
	}
	x.must(x.transact(func(tx *pulsemq.Tx) error {
		tx.AckRecord(g, &records[0])
		x.want(ack(1), pulsemq.ErrInvalidTransactionState) // the partition has an open transaction
		return nil
	}))
	x.want(ack(0), pulsemq.ErrInvalidTransactionState) // already committed
	x.want(ack(2), pulsemq.ErrInvalidTransactionState) // it would skip record 1
	x.must(g.CommitRecord(x.ctx, &records[1]))         // skips it on purpose
	if records, err = g.Poll(x.ctx); err != nil || records[0].Offset != 2 {
		x.Fatalf("after skipping a record, Poll returned %+v, %v", records, err)
	}

	// Another consumer of the client delivers the same offset. Each ack reaches its own group.
	for other := x.group("other"); ; {
		theirs, err := other.Poll(x.ctx)
		x.must(err)
		other.AckBatch(slices.DeleteFunc(slices.Clone(theirs), func(r pulsemq.Record) bool { return r.Offset == 2 }))
		if theirs[len(theirs)-1].Offset == 2 {
			x.want(x.transact(func(tx *pulsemq.Tx) error { return tx.AckRecord(other, &pulsemq.Record{Topic: x.in}) }),
				pulsemq.ErrInvalidTransactionState) // an abort could not redeliver it
			rebuilt := pulsemq.Record{Topic: strings.Clone(x.in), Offset: 2, LeaderEpoch: -1}
			x.must(x.transact(func(tx *pulsemq.Tx) error { return tx.AckRecord(other, &rebuilt) }))
			break
		}
	}
	x.want(x.transact(func(tx *pulsemq.Tx) error { return tx.AckRecord(g, &pulsemq.Record{Topic: x.out}) }),
		pulsemq.ErrStaleEpoch)
	x.must(ack(0))
}

// sendTracer counts the results of traced sends.
type sendTracer struct {
	pulsemq.Tracer
	succeeded, failed int
}

func (t *sendTracer) Send(context.Context, *pulsemq.Message) ([]pulsemq.Header, func(pulsemq.Result, error)) {
	return nil, func(_ pulsemq.Result, err error) {
		if err == nil {
			t.succeeded++
		} else {
			t.failed++
		}
	}
}

func (x *txTest) sendsAreTraced() {
	tracer := new(sendTracer)
	client, err := pulsemq.Connect(x.ctx, x.address, pulsemq.ClientTracer(tracer))
	x.must(err)
	defer client.Close()
	for _, outcome := range []error{nil, errRejected, errRejected} {
		x.want(client.Transact(x.ctx, func(tx *pulsemq.Tx) error {
			tx.Send(x.message(nil))
			return outcome
		}), outcome)
	}
	if tracer.succeeded != 1 || tracer.failed != 2 {
		x.Errorf("the tracer saw %+v, want 1 success and 2 failures", *tracer)
	}
}

// The function polls on after its acks, so only the open transaction holds up the rebalance.
func (x *txTest) rebalanceWaitsForTheTransaction() {
	x.create(x.in, 2)
	x.fill(10)
	g := x.group(x.in)
	var second *pulsemq.GroupConsumer
	x.must(x.transact(func(tx *pulsemq.Tx) error {
		for n := 0; n < 10; {
			records, err := g.Poll(x.ctx)
			x.must(err)
			for _, r := range records {
				n++
				tx.AckRecord(g, &r)
				tx.Send(x.message(r.Value))
			}
		}
		second = x.group(x.in)
		idle, cancel := context.WithTimeout(x.ctx, 300*time.Millisecond)
		defer cancel()
		_, err := g.Poll(idle)
		x.want(err, context.DeadlineExceeded)
		return nil
	}))
	assigned, err := second.WaitAssigned(x.ctx)
	if x.must(err); assigned[0].Offset == 0 {
		x.Errorf("the new member starts at %+v, before the committed records", assigned)
	}
	x.wantEachOnce(10)
}
