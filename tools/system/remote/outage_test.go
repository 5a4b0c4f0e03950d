package remote

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

// The server is stopped until both uploads and downloads have reached their deadline.
func TestOutageOfASlowServerLosesNothing(t *testing.T) {
	t.Parallel()
	const (
		history      = 48 * recordsPerMiB // twice the broker's cache
		duringOutage = 20 * recordsPerMiB // more than an object
		total        = history + duringOutage + recordsPerMiB
	)
	server := s3test.Start(t)
	b := startTieredBroker(t, server, "1MiB", "remote.endpoint=http://"+server.SlowProxy(t, 5*time.Millisecond))
	b.produce(history)
	b.offload(4 * recordsPerMiB)
	before := b.partition()

	// Each reader is in the middle of an object when the server stops.
	var begun sync.WaitGroup
	halted, finished := make(chan struct{}), make(chan error, len(coldReaders))
	for name, read := range coldReaders {
		begun.Add(1)
		go func() {
			pause := sync.OnceFunc(begun.Done)
			defer pause()
			err := read(b, total, func(count int64) {
				if count == recordsPerMiB {
					pause()
					<-halted
				}
			})
			if err != nil {
				err = fmt.Errorf("the %s: %w", name, err)
			}
			finished <- err
		}()
	}
	begun.Wait()
	err := server.Halt()
	close(halted)
	processtest.Must(b.T, err)

	b.AwaitMetric(1, "pulsemq_remote_downloads_pending")
	b.produce(duringOutage)
	b.wantRecords(history)
	for _, operation := range []string{`operation="put"`, `operation="get"`} {
		b.AwaitMetric(1, "pulsemq_remote_errors_total", operation)
	}
	processtest.Eventually(t, func() bool { return b.partition().LastError != "" })
	b.produce(total - b.end)
	during := b.partition()
	if during.RemoteEndOffset != before.RemoteEndOffset || during.LocalStartOffset > during.RemoteEndOffset {
		t.Fatalf("during the outage, the remote end has moved from %d to %d, and the local start is %d",
			before.RemoteEndOffset, during.RemoteEndOffset, during.LocalStartOffset)
	}
	b.wantRecords(before.RemoteEndOffset)
	if len(finished) > 0 {
		t.Fatalf("a cold reader has stopped during the outage with the error %v", <-finished)
	}

	processtest.Must(b.T, server.Resume())
	for range coldReaders {
		processtest.Must(b.T, <-finished)
	}
	b.AwaitMetric(total, "pulsemq_queue_acked_total")
	for _, name := range []string{"pulsemq_queue_failed_total", "pulsemq_queue_dead_total", "pulsemq_queue_trimmed_total"} {
		if value := b.Sum(name); value != 0 {
			t.Errorf("%s is %v, want 0", name, value)
		}
	}

	// The uploads that timed out were repeated, and their records can be read from the bucket.
	b.offload(4 * recordsPerMiB)
	b.Ctl.Run("remote verify " + topic)
	b.wantRecords(before.RemoteEndOffset)

	b.Stop()
	if r := b.Ctl.Try("debug verify " + b.Data); r.Code != 0 || r.Matches("0 first segment") {
		t.Errorf("pulsectl debug verify doesn't accept the offloaded records: %v", r)
	}
}

// coldReaders check the records [0, next), and call reached with their count as they go.
var coldReaders = map[string]func(b *tieredBroker, next int64, reached func(count int64)) error{
	"pull consumer": consumeIn(pulsemq.ConsumerPull),
	"push consumer": consumeIn(pulsemq.ConsumerPush),
	"queue group":   work,
}

func consumeIn(mode pulsemq.ConsumerModeKind) func(*tieredBroker, int64, func(int64)) error {
	return func(b *tieredBroker, next int64, reached func(int64)) error {
		consumer, err := b.client.NewConsumer(pulsemq.ConsumerMode(mode), pulsemq.ConsumerBufferBytes(2<<20))
		if err != nil {
			return err
		}
		defer consumer.Close()
		if err := consumer.AssignTopic(b.ctx, topic, pulsemq.StartEarliest()); err != nil {
			return err
		}
		offset := int64(0)
		for record, err := range consumer.Records(b.ctx) {
			if err == nil {
				err = processtest.CheckNumbered(record, offset)
			}
			if offset++; err != nil || offset == next {
				return err
			}
			reached(offset)
		}
		return fmt.Errorf("the records end at offset %d", offset)
	}
}

func work(b *tieredBroker, next int64, reached func(int64)) (err error) {
	worker, err := b.client.NewQueueConsumer("workers", pulsemq.QueueTopics(topic), pulsemq.QueuePrefetch(32))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, worker.Close(b.ctx)) }()
	// A queue group may deliver jobs out of order, but none may be repeated or missing.
	seen := make([]bool, next)
	for count := range next {
		job, err := worker.Poll(b.ctx)
		if err != nil {
			return err
		}
		if err := processtest.CheckNumbered(&job.Record, job.Offset); err != nil {
			return err
		}
		if job.Attempt != 1 || seen[job.Offset] {
			return fmt.Errorf("job %d is delivered again, as attempt %d", job.Offset, job.Attempt)
		}
		seen[job.Offset] = true
		job.Ack()
		reached(count)
	}
	return nil
}
