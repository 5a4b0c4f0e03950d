package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// topics last for the whole run. Each queue has a group of the same name.
var topics = []pulsemq.TopicSpec{
	{Name: "events", Partitions: 2, Config: map[string]string{"retention.ms": "3m"}},
	{Name: "table", Partitions: 1, Config: map[string]string{"cleanup.policy": "compact",
		"max.compaction.lag.ms": "30s", "delete.retention.ms": "3m"}},
	{Name: "tiered", Partitions: 1, Config: map[string]string{"remote.storage.enable": "true", "retention.ms": "3m"}},
	{Name: "emails.dead", Partitions: 1, Config: map[string]string{"retention.ms": "3m"}},
	{Name: "emails", Partitions: 1, Config: map[string]string{"dead.letter.topic": "emails.dead",
		"queue.max.deliveries": "3", "queue.backoff.ms": "2s", "queue.priorities": "2", "dedup.window.ms": "1m"}},
	{Name: "jobs", Partitions: 2, Config: map[string]string{"remote.storage.enable": "true", "retention.ms": "30s",
		"queue.max.deliveries": "3", "queue.backoff.ms": "2s", "dedup.window.ms": "1m"}},
}

// A load runs activities whose live data is bounded. A failed step is logged, and the activity continues with
// its next step, because timeouts and elections are normal on a busy machine.
type load struct {
	*deployment
	admin    *pulsemq.Admin
	producer *pulsemq.Producer
	running  sync.WaitGroup
	oldest   int // the first generation of the table's keys that may still exist

	mu   sync.Mutex
	work map[string]int // everything that must keep happening, and how often it has
}

func newLoad(ctx context.Context, d *deployment) (l *load, err error) {
	l = &load{deployment: d, admin: d.source.Admin(), work: map[string]int{}}
	for _, kind := range []string{"messages consumed", "jobs acked", "jobs retried", "delayed jobs run",
		"archived jobs requeued", "archived jobs discarded", "dead letters replayed", "dead letters discarded"} {
		l.work[kind] = 0
	}
	for _, spec := range topics {
		_, err = l.admin.CreateTopic(ctx, spec)
		for deadline := time.Now().Add(patience); pulsemq.Retriable(err) && time.Now().Before(deadline); time.Sleep(time.Second) {
			_, err = l.admin.CreateTopic(ctx, spec)
		}
		if err != nil && !errors.Is(err, pulsemq.ErrTopicExists) {
			return nil, fmt.Errorf("create topic %s: %w", spec.Name, err)
		}
	}
	l.producer, err = d.source.NewProducer(pulsemq.ProducerLinger(20 * time.Millisecond))
	return l, err
}

func (l *load) start(ctx context.Context) {
	l.repeat(ctx, "stream writes", 2*time.Second, l.writeStreams)
	l.repeat(ctx, "table writes", 4*time.Second, l.writeTable)
	l.repeat(ctx, "job writes", 4*time.Second, l.writeJobs)
	l.repeat(ctx, "transactions", 4*time.Second, l.transact)
	l.repeat(ctx, "tiered reads", 30*time.Second, l.readTiered)
	l.repeat(ctx, "archive cleanups", 60*time.Second, l.clearArchive)
	l.repeat(ctx, "dead letter cleanups", 20*time.Second, l.clearDeadLetters)
	l.repeat(ctx, "temporary topics", 12*time.Second, l.useTemporaryTopic)
	l.repeat(ctx, "temporary groups", 6*time.Second, l.useTemporaryGroup)
	l.repeat(ctx, "temporary Kafka groups", 12*time.Second, l.useKafkaGroup)
	l.repeat(ctx, "temporary queue groups", 12*time.Second, l.useTemporaryQueueGroup)
	l.repeat(ctx, "queue group cleanups", 12*time.Second, l.deleteTemporaryQueueGroups)
	l.repeat(ctx, "topic cleanups", 12*time.Second, l.deleteTemporaryTopics)
	l.repeat(ctx, "backups", 2*time.Minute, l.backUp)
	l.keep(ctx, "consumer", func() error { return l.consume(ctx) })
	for _, queue := range queues {
		l.keep(ctx, "worker of "+queue, func() error { return l.runWorker(ctx, queue) })
	}
}

// repeat runs numbered steps, and counts those that succeed.
func (l *load) repeat(ctx context.Context, name string, period time.Duration, step func(context.Context, int) error) {
	l.count(name, 0)
	n := 0
	l.running.Go(func() {
		every(ctx, period, func() {
			stepCtx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			if err := step(stepCtx, n); err == nil {
				l.count(name, 1)
			} else if ctx.Err() == nil {
				log.Printf("%s: step %d failed: %.400v", name, n, err)
			}
			n++
		})
	})
}

// keep runs a consumer, and restarts it if it fails.
func (l *load) keep(ctx context.Context, name string, run func() error) {
	l.running.Go(func() {
		every(ctx, time.Second, func() {
			if err := run(); ctx.Err() == nil {
				log.Printf("%s failed: %.400v", name, err)
			}
		})
	})
}

func (l *load) count(kind string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.work[kind] += n
}

func (l *load) counts() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.work)
}

// send stores messages in as few batches as possible, and returns one of their errors.
func (l *load) send(ctx context.Context, messages []*pulsemq.Message) (err error) {
	results := make(chan error, len(messages))
	for _, m := range messages {
		if err := l.producer.SendAsync(ctx, m, func(_ pulsemq.Result, err error) { results <- err }); err != nil {
			return err
		}
	}
	for i := 0; i < len(messages) && err == nil; i++ {
		select {
		case err = <-results:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// payload returns bytes that don't compress.
func payload(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

// backUp makes a full backup, followed by two incremental ones.
func (l *load) backUp(ctx context.Context, n int) error {
	dir := filepath.Join(l.dir, "backup")
	if n%3 == 0 {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	var stderr strings.Builder
	command := exec.CommandContext(ctx, filepath.Join(l.programs, "pulsectl"), "--brokers", l.cluster.Brokers(),
		"--timeout", patience.String(), "backup", dir)
	command.Env, command.Stderr = process.Environment(), &stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("%w: %s", err, stderr.String()[max(0, stderr.Len()-350):])
	}
	return nil
}
