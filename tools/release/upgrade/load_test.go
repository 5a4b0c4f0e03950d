package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	eventsTopic = "events"
	// Workers ack, retry or reject the messages of jobsTopic.
	jobsTopic, deadTopic = "jobs", "jobs.dead"
	// A transaction acks an order, and writes an invoice and a receipt for it.
	ordersTopic, invoicesTopic, receiptsTopic = "orders", "invoices", "receipts"

	partitions = 3
	sendPause  = 100 * time.Millisecond // bounds the load
)

// stream is one partition of a topic.
type stream struct {
	topic     string
	partition uint32
}

// position identifies a message. Each stream has one producer, which sends it for that very offset.
type position struct {
	stream
	offset int64
}

func (p position) value() string {
	if p.topic == eventsTopic { // so large that they don't all fit in a restore point, and get offloaded
		return fmt.Sprintf("%-16000s", fmt.Sprint(p))
	}
	return fmt.Sprint(p)
}

func positionOf(r *pulsemq.Record) position { return position{stream{r.Topic, r.Partition}, r.Offset} }

// Some jobs are rejected. The first attempt of some others fails, which aborts an order's transaction.
func (p position) isRejected() bool { return p.topic == jobsTopic && p.offset%10 == 7 }
func (p position) failsOnce() bool  { return p.offset%5 == 2 && !p.isRejected() }

// load is the clients that run through an upgrade, and what the cluster has confirmed to them.
type load struct {
	*testing.T
	client           *pulsemq.Client
	queues           []string // each has a queue group of the same name
	stopSending      func()
	senders, workers sync.WaitGroup

	mu      sync.Mutex
	sent    map[stream]int64 // the number of acknowledged messages
	done    map[stream]int64 // the highest offset among the confirmed acks
	handled map[position]bool
	acked   map[position]int // the attempt whose ack was confirmed
}

func startLoad(t *testing.T, client *pulsemq.Client) *load {
	l := &load{T: t, client: client, queues: []string{jobsTopic, ordersTopic}, sent: map[stream]int64{},
		done: map[stream]int64{}, handled: map[position]bool{}, acked: map[position]int{}}
	t.Cleanup(func() { l.senders.Wait(); l.workers.Wait() })
	var sending context.Context
	sending, l.stopSending = context.WithCancel(t.Context())
	producer := must(client.NewProducer(pulsemq.ProducerDeliveryTimeout(processtest.Patience)))
	for _, topic := range append([]string{eventsTopic}, l.queues...) {
		for partition := range uint32(partitions) {
			l.sent[stream{topic, partition}] = 0
		}
	}
	for s := range maps.Clone(l.sent) {
		l.senders.Go(func() { l.send(sending, producer, s) })
	}
	for _, topic := range l.queues {
		for range 2 {
			q := must(client.NewQueueConsumer(topic, pulsemq.QueueTopics(topic)))
			for range 2 {
				l.workers.Go(func() { l.work(q) })
			}
		}
	}
	return l
}

// fail reports an error, unless the test has ended.
func (l *load) fail(format string, args ...any) {
	if l.Context().Err() == nil {
		l.Errorf(format, args...)
	}
}

func (l *load) send(sending context.Context, producer *pulsemq.Producer, s stream) {
	for p := (position{stream: s}); sending.Err() == nil; p.offset++ {
		r, err := producer.Send(l.Context(), &pulsemq.Message{Topic: s.topic,
			Partition: pulsemq.PartitionNumber(s.partition), Value: []byte(p.value())})
		if err != nil || r.Offset != p.offset {
			l.fail("sending %v returned %+v, %v", p, r, err)
			return
		}
		l.mu.Lock()
		l.sent[s]++
		l.mu.Unlock()
		time.Sleep(sendPause)
	}
}

func (l *load) work(q *pulsemq.QueueConsumer) {
	for {
		job, err := q.Poll(l.Context())
		if err != nil {
			l.fail("a worker's poll: %v", err)
			return
		}
		p := positionOf(&job.Record)
		l.mu.Lock()
		// A delivery that was on its way when the job was acked has an earlier attempt.
		if attempt, ok := l.acked[p]; ok && job.Attempt > attempt {
			l.fail("%v was acked in attempt %d, and comes again in attempt %d", p, attempt, job.Attempt)
		}
		l.handled[p] = l.handled[p] || !p.failsOnce() || job.Attempt > 1
		l.mu.Unlock()
		if string(job.Value) != p.value() {
			l.fail("%v has the value %.50s", p, job.Value)
		}
		if l.settle(job, p) {
			l.mu.Lock()
			l.acked[p], l.done[p.stream] = job.Attempt, max(l.done[p.stream], p.offset)
			l.mu.Unlock()
		}
	}
}

// settle ends a delivery, and reports whether the job was acked.
func (l *load) settle(job *pulsemq.QueueMessage, p position) bool {
	var err error
	if p.failsOnce() && job.Attempt == 1 {
		err = errRejected
	}
	switch {
	case p.isRejected():
		job.Reject("on purpose")
		return false
	case p.topic == ordersTopic:
		outcome := err
		err = l.client.Transact(l.Context(), func(tx *pulsemq.Tx) error {
			return cmp.Or(tx.Ack(job), tx.Send(&pulsemq.Message{Topic: invoicesTopic, Value: job.Value}),
				tx.Send(&pulsemq.Message{Topic: receiptsTopic, Value: job.Value}), outcome)
		}, pulsemq.TxTimeout(10*time.Second))
	case err == nil:
		err = job.Ack().Wait(l.Context())
	}
	switch {
	case errors.Is(err, errRejected), errors.Is(err, pulsemq.ErrTransactionAborted):
		job.Nack(200*time.Millisecond, "on purpose")
	case err != nil && p.topic == ordersTopic:
		l.fail("the transaction of %v: %v", p, err)
	case err != nil: // the ack may or may not be stored, so the job may come again
		l.Logf("acking %v: %v", p, err)
	}
	return err == nil
}

func (l *load) progress() (sent, done map[stream]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.sent), maps.Clone(l.done)
}

// awaitProgress waits until every partition has accepted new messages, and workers have acked new jobs.
// They must clear their backlog first, which takes too long on an overloaded machine.
func (l *load) awaitProgress() {
	l.Helper()
	before, doneBefore := l.progress()
	processtest.Eventually(l.T, func() error {
		sent, done := l.progress()
		for s, count := range before {
			if sent[s] < count+5 || s.topic != eventsTopic && done[s] <= count {
				return processtest.Want(false, "%v went from %d to %d messages, and its last acked job from %d to %d",
					s, count, sent[s], doneBefore[s], done[s])
			}
		}
		return nil
	})
}

// read returns the messages of a topic.
func (l *load) read(topic string) (records []pulsemq.Record) {
	ctx, consumer := processtest.Context(l.T), must(l.client.NewConsumer(pulsemq.ConsumerStopAtEnd()))
	defer consumer.Close()
	processtest.Must(l.T, consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()))
	for r, err := range consumer.Records(ctx) {
		processtest.Must(l.T, err)
		records = append(records, r.Clone())
	}
	return records
}

// checkMessages checks that every acknowledged message is stored once, at its offset.
func (l *load) checkMessages() {
	sent, _ := l.progress()
	next := map[stream]int64{}
	for _, topic := range append([]string{eventsTopic}, l.queues...) {
		for _, r := range l.read(topic) {
			p := positionOf(&r)
			if p.offset != next[p.stream] || string(r.Value) != p.value() {
				l.Fatalf("read %v with the value %.50s, want offset %d", p, r.Value, next[p.stream])
			}
			next[p.stream]++
		}
	}
	for s, count := range sent {
		if next[s] < count {
			l.Fatalf("%v has %d messages, but %d were acknowledged", s, next[s], count)
		}
	}
}

// finish stops the producers, lets the workers finish, and checks the outcome of every job.
func (l *load) finish() {
	l.stopSending()
	l.senders.Wait()
	l.checkMessages()
	for _, group := range l.queues {
		processtest.Eventually(l.T, func() error {
			list, err := l.client.Admin().DescribeQueue(processtest.Context(l.T), group)
			for _, p := range list {
				err = cmp.Or(err, p.Err, processtest.Want(p.LowOffset == p.HighWatermark, "%s has unfinished jobs: %+v", group, p))
			}
			return err
		})
	}
	sent, _ := l.progress()
	want := map[string]map[string]int{deadTopic: {}, invoicesTopic: {}, receiptsTopic: {}}
	l.mu.Lock()
	for s, count := range sent {
		for p := (position{stream: s}); p.offset < count && s.topic != eventsTopic; p.offset++ {
			switch {
			case !l.handled[p]:
				l.Errorf("%v is finished, but no worker has done it", p)
			case p.isRejected():
				want[deadTopic][p.value()] = 1
			case s.topic == ordersTopic:
				want[invoicesTopic][p.value()], want[receiptsTopic][p.value()] = 1, 1
			}
		}
	}
	l.mu.Unlock()
	for topic, missing := range want {
		l.Logf("%s must have %d messages", topic, len(missing))
		// A commit becomes visible one partition at a time.
		var records []pulsemq.Record
		processtest.Eventually(l.T, func() error {
			records = l.read(topic)
			return processtest.Want(len(records) >= len(missing), "%s has %d messages, want %d", topic, len(records), len(missing))
		})
		for _, r := range records {
			if missing[string(r.Value)]--; missing[string(r.Value)] < 0 {
				l.Errorf("%s has one message too many for %s", topic, r.Value)
			}
		}
	}
}
