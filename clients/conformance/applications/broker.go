package applications

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Every program signs in as this user, reads this topic in this group, and may write to the results.
const (
	userName     = "app"
	topicName    = "work"
	groupName    = "work"
	resultsTopic = "results"
	partitions   = 2
)

// queryTimeout limits a query that is repeated, so that a restart of the broker doesn't delay a case.
const queryTimeout = 2 * time.Second

// broker is the broker of one case. It keeps its address when it restarts.
type broker struct {
	dir, address string
	running      *process.Process
	client       *pulsemq.Client
}

// messageFormat has the value and the NAME=VALUE headers of a message, with ID in place of its ID.
type messageFormat struct {
	value   string
	headers []string
}

func (f messageFormat) build(id messageID) *pulsemq.Message {
	fill := func(text string) []byte { return []byte(strings.ReplaceAll(text, "ID", id.String())) }
	m := &pulsemq.Message{Topic: topicName, Partition: pulsemq.PartitionNumber(id.partition), Value: fill(f.value)}
	for _, header := range f.headers {
		name, value, _ := strings.Cut(header, "=")
		m.Headers = append(m.Headers, pulsemq.Header{Key: name, Value: fill(value)})
	}
	return m
}

// open starts the broker with an administrator, and connects to it. Call close even if it fails.
func (b *broker) open(ctx context.Context) (err error) {
	if b.dir, err = os.MkdirTemp("", "pulsemq-applications"); err != nil {
		return err
	}
	if b.address, err = process.FreeAddress(); err != nil {
		return err
	}
	password := pulsemq.NewSecret()
	if err := os.WriteFile(filepath.Join(b.dir, "admin"), []byte("runner:"+password), 0o600); err != nil {
		return err
	}
	if err := b.start(); err != nil {
		return err
	}
	b.client, err = pulsemq.Connect(ctx, b.address, pulsemq.ClientUser("runner", password),
		pulsemq.ClientLogger(slog.New(slog.DiscardHandler)))
	return err
}

func (b *broker) start() error {
	program, err := process.Broker()
	if err != nil {
		return err
	}
	b.running, err = process.Start(program, filepath.Join(b.dir, "log"), slices.Concat(
		[]string{"--data-dir", filepath.Join(b.dir, "data"), "--listen", b.address, "--admin", "127.0.0.1:0"},
		process.Small, process.Set("kafka.port=off", "security.admin-file="+filepath.Join(b.dir, "admin")))...)
	return err
}

func (b *broker) close() {
	if b.client != nil {
		b.client.Close()
	}
	if b.running != nil {
		b.running.Destroy()
	}
	os.RemoveAll(b.dir)
}

// prepare creates the programs' user and topics.
func (b *broker) prepare(ctx context.Context, password string, isQueue bool, lease time.Duration) error {
	admin := b.client.Admin()
	_, userErr := admin.CreateUser(ctx, userName, password, "role:admin")
	_, resultsErr := admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: resultsTopic, Partitions: 1})
	var err error
	if isQueue {
		_, err = admin.CreateQueue(ctx, pulsemq.QueueSpec{Name: topicName, Partitions: partitions, Config: map[string]string{
			"queue.backoff.ms": "100ms", "queue.ack.timeout.ms": fmt.Sprint(lease.Milliseconds())}})
	} else {
		_, err = admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: topicName, Partitions: partitions})
	}
	return errors.Join(userErr, resultsErr, err)
}

// send stores messages in batches of up to batchSize.
func (b *broker) send(ctx context.Context, messages []*pulsemq.Message, batchSize int) error {
	producer, err := b.client.NewProducer(pulsemq.ProducerBatchRecords(batchSize))
	if err != nil {
		return err
	}
	var failure error
	for _, m := range messages {
		err = errors.Join(err, producer.SendAsync(ctx, m, func(_ pulsemq.Result, err error) {
			failure = errors.Join(failure, err)
		}))
	}
	if err := errors.Join(err, producer.Close(ctx)); err != nil {
		return err
	}
	return failure
}

// offsets returns a consumer group's committed offsets, with -1 where it has none.
func (b *broker) offsets(ctx context.Context) ([partitions]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	committed := [partitions]int64{-1, -1}
	offsets, err := b.client.Admin().GroupOffsetsIn(ctx, groupName, topicName)
	for _, o := range offsets {
		committed[o.Partition], err = o.Committed, errors.Join(err, o.Err)
	}
	return committed, err
}

// queueIsIdle returns whether the queue has no job that is ready, running or waiting for a retry.
func (b *broker) queueIsIdle(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	described, err := b.client.Admin().DescribeQueueIn(ctx, groupName, topicName)
	busy := func(p pulsemq.QueuePartition) bool { return p.Err != nil || p.Available+p.Leased+p.Delayed > 0 }
	return err == nil && len(described) == partitions && !slices.ContainsFunc(described, busy)
}

// unackedJobs counts the queue's jobs that are ready, running, waiting for a retry or dead-lettered.
func (b *broker) unackedJobs(ctx context.Context) (count int, err error) {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	described, err := b.client.Admin().DescribeQueueIn(ctx, groupName, topicName)
	for _, p := range described {
		count, err = count+int(p.Available+p.Leased+p.Delayed+p.Dead), errors.Join(err, p.Err)
	}
	return count, err
}

// members returns the group's members. It returns none if the query fails.
func (b *broker) members(ctx context.Context) []pulsemq.GroupMember {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	described, _ := b.client.Admin().DescribeGroup(ctx, groupName)
	return described.Members
}
