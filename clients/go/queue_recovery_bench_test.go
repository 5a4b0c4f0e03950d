package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// BenchmarkQueueRecovery measures the time from a kill -9 of a queue's leader until a new job has been sent,
// leased and acked. One node restarts, and three fail over. The partition has a million older jobs, which
// are either done or waiting for a retry or their key. In an ordered group, they have a number of distinct keys,
// and each new job has another.
// Run it with -benchtime 5x.
func BenchmarkQueueRecovery(b *testing.B) {
	for _, kind := range []string{"restart", "failover"} {
		for _, older := range []string{"done", "waiting"} {
			for _, keys := range []int{0, 1000, 1_000_000} {
				b.Run(fmt.Sprintf("%s/%s/keys=%d", kind, older, keys), func(b *testing.B) {
					benchmarkQueueRecovery(b, kind == "failover", older == "waiting", keys)
				})
			}
		}
	}
}

func benchmarkQueueRecovery(b *testing.B, failover, waiting bool, keys int) {
	const jobs = 1_000_000
	nodes := 1
	if failover {
		nodes = 3
	}
	c := processtest.NewCluster(b, nodes, "memory.limit=1GiB")
	c.Nodes[0].Standalone = !failover
	c.Start()
	ctx, quick := b.Context(), pulsemq.ClientReconnect(time.Millisecond, 5*time.Millisecond)
	client := c.Connect(quick)
	_, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "jobs", Partitions: 1, Replicas: uint16(nodes),
		Config: map[string]string{"queue.backoff.ms": "1h", "queue.backoff.jitter.percent": "20"}})
	processtest.Must(b, err)
	produceKeyedJobs(b, client, jobs, keys)
	delivered := jobs
	if keys > 0 {
		processtest.Must(b, client.Admin().AlterQueue(ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"order": "key"}}))
		if waiting {
			delivered = keys
		}
	}
	first := settleJobs(b, client, delivered, waiting)
	for ; waiting; time.Sleep(100 * time.Millisecond) {
		queue, err := client.Admin().DescribeQueue(ctx, "workers")
		if processtest.Must(b, err); queue[0].Delayed+queue[0].KeyWaiting == jobs {
			break
		}
	}
	time.Sleep(2 * time.Second) // the broker stores a filter of the keys in the background
	processtest.Must(b, first.Close(ctx))
	var times []time.Duration
	for b.Loop() {
		b.StopTimer()
		if failover {
			c.Ctl.Run("cluster health --exit-when-healthy")
		}
		topic, err := client.Admin().AwaitLeaders(ctx, "jobs")
		processtest.Must(b, err)
		leader := c.Nodes[topic.Partitions[0].Leader-1]
		leader.Crash()
		before := b.Elapsed()
		b.StartTimer()
		if !failover {
			leader.Start()
		}
		fresh := c.Connect(quick) // an older client would be in a backoff
		producer, err := fresh.NewProducer()
		processtest.Must(b, err)
		_, err = producer.Send(ctx, &pulsemq.Message{Topic: "jobs", Key: fmt.Append(nil, "new-", len(times))})
		processtest.Must(b, err)
		worker := settleJobs(b, fresh, 1, false)
		b.StopTimer()
		times = append(times, b.Elapsed()-before)
		if failover {
			leader.Start()
		}
		processtest.Must(b, errors.Join(worker.Close(ctx), fresh.Close()))
		b.StartTimer()
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1e3, "p50-ms")
}

func produceKeyedJobs(b *testing.B, client *pulsemq.Client, jobs, keys int) {
	p, err := client.NewProducer(pulsemq.ProducerLinger(time.Second), pulsemq.ProducerCompression(pulsemq.CompressionNone))
	processtest.Must(b, err)
	for i := range jobs {
		m := &pulsemq.Message{Topic: "jobs", Value: make([]byte, 100)}
		if keys > 0 {
			m.Key = fmt.Append(nil, i%keys)
		}
		processtest.Must(b, p.SendAsync(b.Context(), m, func(_ pulsemq.Result, err error) {
			if err != nil {
				b.Error(err)
			}
		}))
	}
	processtest.Must(b, p.Close(b.Context()))
}

// settleJobs acks or nacks a number of jobs, and returns their worker.
func settleJobs(b *testing.B, client *pulsemq.Client, jobs int, nack bool) *pulsemq.QueueConsumer {
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	worker, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	processtest.Must(b, err)
	for jobs > 0 {
		messages, err := worker.PollBatch(ctx, 4096)
		processtest.Must(b, err)
		var last *pulsemq.QueueOutcome
		for _, m := range messages {
			if jobs--; nack {
				last = m.Nack(0, "the service is down")
			} else {
				last = m.Ack()
			}
		}
		processtest.Must(b, last.Wait(ctx))
	}
	return worker
}
