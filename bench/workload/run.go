package workload

import (
	"context"
	"errors"
	"io"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// sending is a set of raw senders or Go SDK producers.
type sending interface {
	load.Runner
	Start() int64
	Tallies() []*load.Tally
	Close()
}

// reading is a set of raw fetchers or Go SDK consumers.
type reading interface {
	load.Runner
	Tally() *load.Tally
	Tallies() []*load.Tally
	Foreign() int64
	Close()
}

// Run is one run of a workload on its topic.
type Run struct {
	*Workload
	progress io.Writer // gets a progress line if it is a terminal
	topic    *load.Topic
	from     []int64           // end offsets before the run, by partition
	template *payload.Template // of raw batches; nil with the Go client
	ledger   *ledger.Ledger
	began    int64             // start of the last watched phase, on the clock
	usage    report.Usage      // during that phase
	settings map[string]string // the broker's, if its admin port is known
}

// Open finds or creates the topic and records its end offsets. If progress is a terminal, the run
// draws a progress line on it.
func (w *Workload) Open(ctx context.Context, progress io.Writer) (*Run, error) {
	r := &Run{Workload: w, progress: progress}
	var err error
	if r.topic, err = load.OpenTopic(ctx, w.Brokers, core.Version, w.topicSpec()); err != nil {
		return nil, err
	}
	if r.from, err = r.topic.Offsets(ctx, core.Version, proto.OffsetKindLatest); err != nil {
		return nil, err
	}
	if w.Admin != "" {
		// A broker with users hides its settings, and the result then omits them.
		if r.settings, err = host.ReadSettings(ctx, w.Admin); err != nil && !errors.Is(err, host.ErrUnauthorized) {
			return nil, err
		}
		if w.ServerCPUTime == nil {
			w.ServerCPUTime = (&host.Server{Admin: w.Admin}).CPUTime
		}
	}
	perMark := 1
	if !w.SDK {
		perMark = w.BatchRecords
		spec := payload.Spec{Run: w.ID, Records: w.BatchRecords, RecordBytes: w.RecordBytes,
			Codec: w.Codec}
		if r.template, err = payload.NewTemplate(spec); err != nil {
			return nil, err
		}
	}
	r.ledger = ledger.New(ledger.Shape{Run: w.ID, Producers: w.senders(),
		Partitions: uint32(len(r.topic.Partitions)), RecordsPerMark: perMark,
		Unordered: w.Queue != ""})
	return r, nil
}

// Measure runs one of the commands produce, consume and e2e.
func (r *Run) Measure(ctx context.Context, command string) (*report.Result, *hdrhistogram.Histogram, error) {
	switch command {
	case "produce":
		return r.Produce(ctx)
	case "consume":
		return r.Consume(ctx)
	}
	return r.EndToEnd(ctx)
}

// openSending connects the producers.
func (r *Run) openSending(ctx context.Context) (sending, error) {
	if r.SDK {
		return sdk.OpenProducers(ctx, sdk.ProducersSpec{
			Brokers: r.Brokers, Topic: r.topic.Name, Run: r.ID,
			Producers:   r.Producers,
			RecordBytes: r.RecordBytes, Compression: r.Codec, BatchRecords: r.ClientBatchRecords,
			InFlight: r.ClientInFlight,
			Rate:     r.Rate, Duration: r.Duration, Records: r.Records, Ledger: r.ledger,
			Clock: r.Clock,
		})
	}
	return load.OpenSending(ctx, load.SendingSpec{
		Topic: r.topic, Version: core.Version, Template: r.template, Ledger: r.ledger,
		Connections: r.Connections,
		InFlight:    r.InFlight, Acks: r.Acks, Rate: r.Rate, Duration: r.Duration,
		Records: r.Records,
		Clock:   r.Clock,
		Until:   r.Until,
		NeedAck: r.NeedAck,
	})
}

// filler returns the value after the mark in the Go SDK producers' records.
func (r *Run) filler() []byte {
	if !r.SDK {
		return nil
	}
	return payload.NewValue(r.RecordBytes, 0)[payload.MarkBytes:]
}

// readingSpec configures a raw read of this run's records.
func (r *Run) readingSpec() load.ReadingSpec {
	return load.ReadingSpec{
		Topic: r.topic, Version: core.Version, Connections: r.Connections, InFlight: r.InFlight,
		Bytes: r.FetchBytes, From: r.from,
		Account: r.ledger, Template: r.template, Filler: r.filler(), Clock: r.Clock,
		Hidden: r.Acks == proto.AcksNone ||
			r.topic.Config(proto.TopicConfigDurability) == proto.DurabilityNone.String(),
	}
}

// Delete removes the topic if the run has created it.
func (r *Run) Delete(ctx context.Context) error {
	if !r.topic.Created {
		return nil
	}
	return r.topic.Delete(ctx, r.Brokers, core.Version)
}
