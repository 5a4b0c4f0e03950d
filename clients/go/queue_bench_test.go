package pulsemq_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// BenchmarkQueueHandle is jobs that do nothing, handled one at a time by a consumer with every
// default, from a real broker: the producer's batches should make no difference. A few hundred
// thousand jobs show the pace: -benchtime 300000x.
func BenchmarkQueueHandle(b *testing.B) {
	for _, batch := range []int{1, 100, 1_000, 8_192} {
		b.Run(fmt.Sprint("batch=", batch), func(b *testing.B) {
			benchmarkQueueHandle(b, batch, pulsemq.CompressionNone)
		})
	}
	b.Run("batch=8192,zstd", func(b *testing.B) {
		benchmarkQueueHandle(b, 8_192, pulsemq.CompressionZstd)
	})
}

func benchmarkQueueHandle(b *testing.B, batch int, codec pulsemq.Compression) {
	broker := processtest.NewNode(b)
	broker.Arguments = nil // the defaults
	broker.Start()
	ctx := context.Background()
	client, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: "jobs", Partitions: 1}); err != nil {
		b.Fatal(err)
	}
	var producers sync.WaitGroup
	// one alone waits for the disk too often to send that many small batches
	many := max(1, 64/batch)
	for i := range many {
		producers.Go(func() { produceJobs(b, client, b.N*(i+1)/many-b.N*i/many, batch, codec) })
	}
	producers.Wait()
	b.ResetTimer()
	began := time.Now()
	q, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"),
		pulsemq.QueueConcurrency(1))
	if err != nil {
		b.Fatal(err)
	}
	done, stop := context.WithCancel(ctx)
	defer stop()
	jobs := 0
	_ = q.Handle(done, func(_ context.Context, m *pulsemq.QueueMessage) error {
		if m.Attempt != 1 {
			b.Errorf("job %d comes in attempt %d", m.Offset, m.Attempt)
		}
		if jobs++; jobs == b.N {
			stop()
		}
		return nil
	})
	if err := q.Close(ctx); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(b.N)/time.Since(began).Seconds(), "jobs/s")
}

func produceJobs(b *testing.B, client *pulsemq.Client, jobs, batch int, codec pulsemq.Compression) {
	ctx := context.Background()
	p, err := client.NewProducer(pulsemq.ProducerBatchRecords(batch),
		pulsemq.ProducerBatchBytes(1<<20), pulsemq.ProducerLinger(time.Second),
		pulsemq.ProducerCompression(codec), pulsemq.ProducerDeliveryTimeout(10*time.Minute))
	if err != nil {
		b.Error(err)
		return
	}
	value := make([]byte, 100)
	for i := range jobs {
		copy(value, fmt.Sprint(i))
		if err := p.SendAsync(ctx, &pulsemq.Message{Topic: "jobs", Value: value},
			func(_ pulsemq.Result, err error) {
				if err != nil {
					b.Error(err)
				}
			}); err != nil {
			b.Error(err)
			return
		}
	}
	if err := p.Close(ctx); err != nil {
		b.Error(err)
	}
}

// BenchmarkQueueFilter measures how fast a group that wants 1% of a topic gets through its backlog.
// Use -benchtime 3000000x.
func BenchmarkQueueFilter(b *testing.B) {
	for _, filter := range []string{"key=order.*.refunded", "header.type=order.*.refunded"} {
		b.Run(filter, func(b *testing.B) { benchmarkQueueFilter(b, filter) })
	}
}

func benchmarkQueueFilter(b *testing.B, filter string) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	broker, ctx := processtest.NewNode(b), b.Context()
	broker.Arguments = nil // the defaults
	broker.Start()
	client, err := pulsemq.Connect(ctx, broker.Address)
	must(err)
	defer client.Close()
	_, err = client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "events", Partitions: 1})
	must(err)
	must(client.Admin().AlterQueue(ctx, "refunds", pulsemq.QueueChange{Set: map[string]string{"filter": filter}}))
	producer, err := client.NewProducer()
	must(err)
	jobs, value := 0, make([]byte, 256)
	for i := range b.N {
		m := pulsemq.Message{Topic: "events", Key: []byte("order.eu.shipped"), Value: value}
		if (b.N-1-i)%100 == 0 {
			m.Key, jobs = []byte("order.eu.refunded"), jobs+1
		}
		if strings.HasPrefix(filter, "header.") {
			m.Key, m.Headers = nil, []pulsemq.Header{{Key: "type", Value: m.Key}}
		}
		must(producer.SendAsync(ctx, &m, nil))
	}
	must(producer.Flush(ctx))
	b.ResetTimer()
	worker, err := client.NewQueueConsumer("refunds", pulsemq.QueueTopics("events"))
	must(err)
	for range jobs {
		job, err := worker.Poll(ctx)
		must(err)
		job.Ack()
	}
	must(worker.Close(ctx))
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}
