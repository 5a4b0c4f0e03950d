package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var must = processtest.Must

// broker is a real broker. Its topics have one partition.
type broker struct {
	*pulsemq.Admin
	t      *testing.T
	ctx    context.Context
	node   *processtest.Node
	client *pulsemq.Client
}

func startBroker(t *testing.T, settings ...string) *broker {
	node := processtest.Start(t, settings...)
	client := node.Connect()
	return &broker{client.Admin(), t, t.Context(), node, client}
}

func pairs(list []string) map[string]string {
	m := map[string]string{}
	for _, pair := range list {
		key, value, _ := strings.Cut(pair, "=")
		m[key] = value
	}
	return m
}

func (b *broker) create(topic string, settings ...string) {
	b.t.Helper()
	_, err := b.CreateTopic(b.ctx, pulsemq.TopicSpec{Name: topic, Partitions: 1, Config: pairs(settings)})
	must(b.t, err)
}

func (b *broker) delete(topic string) error {
	_, err := b.DeleteTopic(b.ctx, topic)
	return err
}

func (b *broker) alter(topic string, settings ...string) {
	b.t.Helper()
	_, err := b.AlterTopic(b.ctx, topic, pulsemq.TopicChange{Set: pairs(settings), AllowDataLoss: true})
	must(b.t, err)
}

// produce stores messages of the form KEY=VALUE. An empty key or value is null.
func (b *broker) produce(topic string, messages ...string) {
	b.t.Helper()
	var builder proto.BatchBuilder
	for _, m := range messages {
		key, value, _ := strings.Cut(m, "=")
		must(b.t, builder.Append(&proto.Record{Timestamp: time.Now().UnixMilli(),
			Key: append([]byte(nil), key...), Value: append([]byte(nil), value...)}))
	}
	batch, err := builder.Build()
	must(b.t, err)
	_, err = b.AppendBatch(b.ctx, topic, 0, batch)
	must(b.t, err)
}

func (b *broker) schedule(topic string, value []byte) {
	b.t.Helper()
	producer, err := b.client.NewProducer()
	must(b.t, err)
	_, err = producer.Send(b.ctx, &pulsemq.Message{Topic: topic, Value: value, DeliverAt: time.Now().Add(time.Hour)})
	must(b.t, errors.Join(err, producer.Close(b.ctx)))
}

// messages returns a topic's messages in the form that produce takes, separated by spaces.
func (b *broker) messages(topic string) string {
	b.t.Helper()
	consumer, err := b.client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	must(b.t, err)
	defer consumer.Close()
	must(b.t, consumer.AssignTopic(b.ctx, topic, pulsemq.StartEarliest()))
	for all := []string{}; ; {
		records, err := consumer.Poll(b.ctx)
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			return strings.Join(all, " ")
		}
		must(b.t, err)
		for _, r := range records {
			all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value))
		}
	}
}

func (b *broker) wantMessages(topic, want string) {
	b.t.Helper()
	if got := b.messages(topic); got != want {
		b.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
}

func (b *broker) addQueueGroup(topic, group string) {
	b.t.Helper()
	_, err := b.CreateQueue(b.ctx, pulsemq.QueueSpec{Name: topic, Group: group, KeepTopic: true})
	must(b.t, err)
}

// reject makes the group "workers" reject the next jobs of the topic "jobs".
func (b *broker) reject(jobs int) {
	b.t.Helper()
	worker, err := b.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand())
	must(b.t, err)
	for range jobs {
		job, err := worker.Poll(b.ctx)
		must(b.t, err)
		must(b.t, job.Reject("invalid").Wait(b.ctx))
	}
	must(b.t, worker.Close(b.ctx))
}

// archive lets retention empty the topic "jobs", which moves its dead jobs to the archive.
func (b *broker) archive(end int64) {
	b.t.Helper()
	b.alter("jobs", "retention.ms=1s")
	processtest.Eventually(b.t, func() bool {
		d, err := b.DescribeTopic(b.ctx, "jobs")
		must(b.t, err)
		return d.Partitions[0].LogStartOffset == end
	})
	b.alter("jobs", "retention.ms=1d")
}

// requeue requeues the dead jobs of the group "workers" below an offset, and checks their number.
func (b *broker) requeue(below int64, want int) {
	b.t.Helper()
	if n, err := b.RequeueDead(b.ctx, "workers", "jobs", 0, 0, below); n != want || err != nil {
		b.t.Fatalf("requeued %d jobs (%v), want %d", n, err, want)
	}
}

func (b *broker) job(dir string, topics ...string) *Job {
	return &Job{Client: b.client, Dir: dir, Topics: topics, Timeout: processtest.Patience}
}

func (b *broker) backUp(dir string, topics ...string) {
	b.t.Helper()
	_, err := b.job(dir, topics...).Backup(b.ctx)
	must(b.t, err)
}

// restored checks that a dry run passes, and returns a new broker with the restored backup.
func restored(t *testing.T, dir string) *broker {
	t.Helper()
	b := startBroker(t)
	_, err := b.job(dir).Verify(b.ctx)
	must(t, err)
	_, err = b.job(dir).Restore(b.ctx)
	must(t, err)
	return b
}

// backUpWhile runs a backup, and calls between on the test's goroutine before each write to the broker.
func (b *broker) backUpWhile(j *Job, between func()) ([]Summary, error) {
	return b.stepThrough(j, j.Backup, between)
}

// stepThrough calls run, which is a method of j, and calls between before each write to the broker.
func (b *broker) stepThrough(j *Job, run func(context.Context) ([]Summary, error), between func()) (done []Summary, err error) {
	turns, finished := make(chan func()), make(chan struct{})
	j.Client = b.node.Connect(pulsemq.ClientLazy(), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)),
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			return steppedConn{c, turns, finished}, err
		}))
	ctx := processtest.Context(b.t)
	finish := sync.OnceFunc(func() { close(finished) })
	defer j.Client.Close()
	defer finish()
	go func() {
		defer finish()
		done, err = run(ctx)
	}()
	for {
		select {
		case resume := <-turns:
			between()
			resume()
		case <-finished:
			return done, err
		}
	}
}

// steppedConn waits for the test before each write.
type steppedConn struct {
	net.Conn
	turns    chan func()
	finished chan struct{}
}

func (c steppedConn) Write(p []byte) (int, error) {
	resumed := make(chan struct{})
	select {
	case c.turns <- func() { close(resumed) }:
	case <-c.finished:
	}
	select {
	case <-resumed:
	case <-c.finished:
	}
	return c.Conn.Write(p)
}
