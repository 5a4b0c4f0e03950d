package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// verdicts is an account that can report its result.
type verdicts interface {
	load.Account
	Verdict() ledger.Verdict
	Corruptions() []string
}

// Consume reads and verifies the topic.
func (r *Run) Consume(ctx context.Context) (_ *report.Result, _ *hdrhistogram.Histogram,
	err error) {
	w, to := r.Workload, r.from
	if r.from, err = r.topic.Offsets(ctx, core.Version, proto.OffsetKindEarliest); err != nil {
		return nil, nil, err
	}
	result := r.result("consume")
	survey := ledger.NewSurvey()
	survey.Unordered = w.Queue != ""
	var account verdicts = survey
	filled := between(r.from, to) == 0
	if filled {
		if to, err = r.fillTopic(ctx, result); err != nil {
			return nil, nil, err
		}
		account = r.ledger
	} else {
		r.template = nil // the records are from other runs
		result.Workload.RecordBytes, result.Workload.Compression = 0, ""
	}
	if w.Records > 0 && !filled {
		to = shorten(r.from, to, w.Records)
	}
	reading, err := r.openReading(ctx, to, account)
	if err != nil {
		return nil, nil, err
	}
	defer reading.Close()
	if err := r.watch(ctx, "consuming", reading.Tallies(),
		func() error { return runFor(ctx, reading, w.ReadDuration) }); err != nil {
		return nil, nil, err
	}
	read := reading.Tally()
	if r.ledger.Missing() > 0 && w.ReadDuration > 0 {
		account = nil // the read timed out, so missing records cannot be detected
	}
	r.received(result, read)
	result.Requests = read.Requests
	bytes := read.Bytes
	if filled {
		bytes = read.Records.Load() * int64(w.RecordBytes)
	}
	result.SetRates(read.Records.Load(), bytes, took(read, r.began))
	result.Usage = r.usage
	result.Latency = report.LatencyOf(read.Latency)
	result.Workload.LatencyOf = "from FETCH to the end of its response"
	if w.Rate > 0 {
		result.Workload.LatencyOf = "from a FETCH's scheduled time to the end of its response"
	}
	if w.SDK {
		result.Workload.LatencyOf = "from a Poll call's scheduled time until it returns"
	}
	if w.Queue != "" {
		result.Workload.LatencyOf = "from receiving a message until its ack is on disk"
	}
	result.ForeignRecords = reading.Foreign()
	if account == nil {
		return nil, nil, fmt.Errorf("%d of %d records were read in %v: increase --duration",
			read.Records.Load(), between(r.from, to), w.Duration)
	}
	result.Verified, result.Corruptions = account.Verdict(), account.Corruptions()
	return result, read.Latency, nil
}

// fillTopic produces the records to be read, and returns the new end offsets.
func (r *Run) fillTopic(ctx context.Context, result *report.Result) ([]int64, error) {
	if r.Records == 0 {
		return nil, fmt.Errorf("topic %q is empty: use --records to fill it",
			r.topic.Name)
	}
	duration, rate := r.Duration, r.Rate
	r.Duration, r.Rate = 0, 0 // the duration and rate apply only to reading
	sent, _, err := r.send(ctx)
	r.Duration, r.Rate = duration, rate
	if err != nil {
		return nil, fmt.Errorf("fill topic %q: %w", r.topic.Name, err)
	}
	r.sent(result, sent)
	return r.awaitEnds(ctx, sent.Records.Load())
}

// openReading connects readers that stop at the given end offsets. Without end offsets, they follow
// the log and measure the end-to-end latency.
func (r *Run) openReading(ctx context.Context, to []int64, account load.Account) (reading, error) {
	raw := r.readingSpec()
	raw.To, raw.Account, raw.Follow, raw.EndToEnd = to, account, to == nil, to == nil
	spec := sdk.ConsumersSpec{Brokers: r.Brokers, Topic: r.topic.Name, Group: cmp.Or(r.Queue, r.Group),
		Consumers: r.Consumers, From: r.from, To: to, Reuse: r.Reuse, Prefetch: r.Prefetch,
		Account: account, Clock: r.Clock}
	if to == nil {
		spec.Filler = r.filler()
	} else {
		raw.Rate, spec.Rate = r.Rate, r.Rate
	}
	switch {
	case r.Queue != "":
		return sdk.OpenQueue(ctx, spec)
	case r.SDK:
		return sdk.OpenConsumers(ctx, spec)
	}
	return load.OpenReading(ctx, raw)
}

// runFor reads for a duration, or to the end if it is 0.
func runFor(ctx context.Context, r load.Runner, duration time.Duration) error {
	if duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, duration, load.ErrEnough)
		defer cancel()
	}
	if err := r.Run(ctx); err != nil && !errors.Is(err, load.ErrEnough) {
		return err
	}
	return nil
}

// shorten lowers the end offsets proportionally, so that about the requested number of records
// remain.
func shorten(from, to []int64, records int64) []int64 {
	short := append([]int64(nil), from...)
	for left := min(records, between(from, to)); left > 0; {
		open := int64(0)
		for p := range short {
			if short[p] < to[p] {
				open++
			}
		}
		share := max(left/open, 1)
		for p := range short {
			n := min(share, to[p]-short[p], left)
			short[p] += n
			left -= n
		}
	}
	return short
}
