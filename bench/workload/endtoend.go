package workload

import (
	"context"
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// EndToEnd sends and reads concurrently, and verifies the records.
func (r *Run) EndToEnd(ctx context.Context) (*report.Result, *hdrhistogram.Histogram, error) {
	w := r.Workload
	sending, err := r.openSending(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer sending.Close()
	reading, err := r.openFollowing(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer reading.Close()
	if err := r.watch(ctx, "end to end", reading.Tallies(),
		func() error { return load.EndToEnd(ctx, sending, reading, r.ledger) }); err != nil {
		return nil, nil, fmt.Errorf("%d records were acknowledged: %w", r.ledger.Acked(), err)
	}
	sent, read := load.Merge(sending.Tallies()), reading.Tally()
	result := r.result("e2e")
	r.sent(result, sent)
	refusals(result, read)
	batches(result, read)
	if w.SDK {
		result.Workload.Consumers, result.Workload.Group, result.Workload.Queue = w.Consumers,
			w.Group, w.Queue
	}
	result.SetRates(read.Records.Load(), read.Records.Load()*int64(w.RecordBytes),
		took(read, sending.Start()))
	result.Usage = r.usage
	result.Latency = report.LatencyOf(read.EndToEnd)
	result.Workload.LatencyOf = "from a batch's scheduled send time until it was read"
	if w.SDK {
		result.Workload.LatencyOf = "from a record's scheduled send time until it was read"
	}
	if w.Acks != proto.AcksNone {
		result.ProduceLatency = report.LatencyOf(sent.Latency)
	}
	result.ForeignRecords = reading.Foreign()
	result.Verified, result.Damages = r.ledger.Verdict(), r.ledger.Damages()
	return result, read.EndToEnd, nil
}

// openFollowing connects readers that follow the end of the log.
func (r *Run) openFollowing(ctx context.Context) (reading, error) {
	if r.Queue != "" {
		return r.openQueue(ctx, nil, r.ledger, true)
	}
	if r.SDK {
		return sdk.OpenConsumers(ctx, sdk.ConsumersSpec{
			Brokers: r.Brokers, Version: core.Version, Topic: r.topic.Name, Group: r.Group,
			Consumers: r.Consumers, Reuse: r.Reuse, From: r.from, Follow: true,
			Account: r.ledger, Filler: r.filler(), EndToEnd: true, Clock: r.Clock,
		})
	}
	spec := r.readingSpec()
	spec.Follow, spec.EndToEnd = true, true
	return load.OpenReading(ctx, spec)
}
