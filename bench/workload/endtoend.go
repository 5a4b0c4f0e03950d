package workload

import (
	"context"
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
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
	reading, err := r.openReading(ctx, nil, r.ledger)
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
	r.received(result, read)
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
	result.Verified, result.Corruptions = r.ledger.Verdict(), r.ledger.Corruptions()
	return result, read.EndToEnd, nil
}
