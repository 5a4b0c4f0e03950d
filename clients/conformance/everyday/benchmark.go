package everyday

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	benchmarkRate   = 5000 // single sends per second
	benchmarkWork   = 20 * time.Millisecond
	benchmarkWarmUp = 4 * time.Second // the backlog of a consumer that keeps up is steady by then
	benchmarkTime   = 8 * time.Second
)

// Benchmark prints the rates of a bulk writer under a steady load. It needs an idle machine, and checks no limits.
func Benchmark(target Target, only *regexp.Regexp, out io.Writer) error {
	err := fmt.Errorf("no benchmark matches %q", only)
	for _, partitions := range []int{1, 64} {
		name := fmt.Sprintf("bulk-writer/single-%d", partitions)
		if !only.MatchString(name) {
			continue
		}
		t := &trial{Target: target, topic: fmt.Sprint("benchmark-", partitions),
			shape: shape{partitions: partitions, valueBytes: 40, batchRecords: 1}}
		t.run(timedBulkWriter)
		if len(t.failures) > 0 {
			return errors.New(name + ": " + t.failures[0])
		}
		_, err = fmt.Fprintf(out, "%-22s %s\n", name, t.counts[0])
	}
	return err
}

func timedBulkWriter(t *trial) {
	t.createTopic()
	t.connect()
	t.join(polling, nil)
	t.sendSmall(0, t.partitions)
	t.readAll()

	var sending sync.WaitGroup
	var sent atomic.Int64
	ctx, stop := context.WithCancelCause(context.Background())
	sending.Go(func() { t.sendSteadily(ctx, stop, &sent) })
	defer sending.Wait()
	defer stop(nil)

	handledBefore, _ := t.writeFor(benchmarkWarmUp)
	began, sentBefore := time.Now(), sent.Load()
	handled, polls := t.writeFor(benchmarkTime)
	seconds, sentAfter := time.Since(began).Seconds(), sent.Load()
	t.must("send", context.Cause(ctx))
	t.report("sent=%.0f/s handled=%.0f/s per_poll=%.1f backlog_before=%d backlog_after=%d",
		float64(sentAfter-sentBefore)/seconds, float64(handled)/seconds, float64(handled)/float64(polls),
		sentBefore-handledBefore, sentAfter-handledBefore-handled)
}

// writeFor polls, works and commits for the given time.
func (t *trial) writeFor(d time.Duration) (handled, polls int64) {
	for began := time.Now(); time.Since(began) < d; polls++ {
		handled += int64(t.pollOnce().Int("count"))
		time.Sleep(benchmarkWork)
		t.commit()
	}
	return handled, polls
}

// sendSteadily sends at benchmarkRate until ctx ends, and counts the stored messages.
func (t *trial) sendSteadily(ctx context.Context, fail func(error), sent *atomic.Int64) {
	stored := func(_ pulsemq.Result, err error) {
		if err != nil {
			fail(err)
			return
		}
		sent.Add(1)
	}
	m := pulsemq.Message{Topic: t.topic, Value: make([]byte, t.valueBytes)}
	began := time.Now()
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / benchmarkRate)))
		m.Partition = pulsemq.PartitionNumber(uint32(i % t.partitions))
		if err := t.producer.SendAsync(ctx, &m, stored); err != nil {
			fail(err)
		}
	}
}
