package workload

import (
	"context"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Produce sends records, reads them back and verifies them. If it fails after some were
// acknowledged, it returns the partial result with the error.
func (r *Run) Produce(ctx context.Context) (*report.Result, *hdrhistogram.Histogram, error) {
	w := r.Workload
	sent, took, err := r.send(ctx)
	if err != nil && (sent == nil || sent.Records.Load() == 0) {
		return nil, nil, err
	}
	result := r.result("produce")
	r.sent(result, sent)
	result.Usage = r.usage
	result.SetRates(sent.Records.Load(), sent.Records.Load()*int64(w.RecordBytes), took)
	result.Latency = report.LatencyOf(sent.Latency)
	result.Workload.LatencyOf = "from a batch's scheduled send time to its acknowledgment"
	if w.SDK {
		result.Workload.LatencyOf = "from a record's scheduled send time until the SDK reports the result"
	}
	if w.Acks == proto.AcksNone {
		result.Latency = nil
	}
	if err != nil {
		err = fmt.Errorf("sending ended after %d records: %w", result.Records, err)
	} else {
		err = r.verify(ctx, result, sent)
	}
	if err != nil {
		result.Failure = err.Error()
	}
	return result, sent.Latency, err
}

// verify checks the log against the records that were sent.
func (r *Run) verify(ctx context.Context, result *report.Result, sent *load.Tally) error {
	if r.SDK { // its producers outlast a change of leader
		if err := r.topic.RefreshLeaders(ctx, r.Brokers, core.Version); err != nil {
			return fmt.Errorf("look up the partition leaders for verification: %w", err)
		}
	}
	if r.CountOnly {
		to, err := r.awaitEnds(ctx, result.Records)
		if err != nil {
			return err
		}
		excess := between(r.from, to) - result.Records
		result.Verified.Lost = uint64(max(-excess, 0))
		// A request that has timed out may still be stored. A move ends the requests in flight that way.
		timedOut := sent.ByCode[proto.CodeTimedOut]
		if !r.SDK {
			timedOut *= int64(r.BatchRecords)
		}
		result.StoredAfterTimeout = min(max(excess, 0), timedOut)
		result.Verified.Duplicated = uint64(max(excess-timedOut, 0))
		result.Workload.CountOnly = true
	} else if !r.NoReadBack {
		read, readTook, err := r.readBack(ctx)
		if err != nil {
			return fmt.Errorf("%d records were acknowledged; reading them back: %w",
				result.Records, err)
		}
		batches(result, read)
		result.ReadBack = report.NewReadBack(read.Records.Load(),
			read.Records.Load()*int64(r.RecordBytes), readTook)
		result.Verified, result.Corruptions = r.ledger.Verdict(), r.ledger.Corruptions()
	}
	return nil
}

// send produces until the duration or the record limit is reached. Once sending has started, it
// returns a tally even with an error.
func (r *Run) send(ctx context.Context) (*load.Tally, time.Duration, error) {
	sending, err := r.openSending(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer sending.Close()
	err = r.watch(ctx, "producing", sending.Tallies(), func() error { return sending.Run(ctx) })
	sum := load.Merge(sending.Tallies())
	if err != nil && r.Acks == proto.AcksNone { // the only response would have come at the end
		sum.Last = r.Clock()
	}
	return sum, took(sum, sending.Start()), err
}

// readBack reads what the run has written.
func (r *Run) readBack(ctx context.Context) (*load.Tally, time.Duration, error) {
	var tally *load.Tally
	err := r.watch(ctx, "reading back", nil, func() (err error) {
		tally, err = load.ReadBack(ctx, r.readingSpec(), r.ledger)
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	return tally, took(tally, r.began), nil
}

// took returns the time from start to the last successful response, or 0 if there was none.
func took(t *load.Tally, start int64) time.Duration { return time.Duration(max(t.Last-start, 0)) }

// Send produces, and leaves reading back for later.
func (r *Run) Send(ctx context.Context) error {
	_, _, err := r.send(ctx)
	return err
}

// VerifyAt reads back the records from Send, from a broker whose address has changed.
func (r *Run) VerifyAt(ctx context.Context, address string) (err error) {
	if r.topic, err = load.OpenTopic(ctx, address, core.Version, r.topicSpec()); err != nil {
		return err
	}
	if _, _, err := r.readBack(ctx); err != nil {
		return err
	}
	if verdict := r.ledger.Verdict(); !verdict.Clean() {
		return fmt.Errorf("the log does not match the acknowledged records: %v", verdict)
	}
	return nil
}
