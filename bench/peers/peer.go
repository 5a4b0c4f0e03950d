package main

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

const runsMax = 100

// partitions is PulseMQ's partition count when the other broker has no equivalent.
const partitions = 128

// Workload is the load that every broker receives.
type Workload struct {
	RecordBytes int
	// With 1, each message is its own request. With 0, the client's defaults apply, also to
	// InFlight.
	BatchRecords   int
	Connections    int
	InFlight       int // on each connection
	Partitions     int
	RetentionBytes int64         // of each partition; 0 keeps everything
	Duration       time.Duration // 0: Records end the run
	Records        int64         // 0: Duration does
}

// Outcome is the result of a broker's run.
type Outcome struct {
	Acked          int64
	Took           time.Duration
	P50, P99, P999 time.Duration // of a request; 0 when it was not measured
	BySecond       []float64     // messages in each full second, if the client reports them
	Refused        int64         // rejected requests
	DiskBytes      uint64        // peak disk use during the turn
	Version        string        // of a broker that is not linked in
}

func outcomeOf(r *report.Result) Outcome {
	o := Outcome{Acked: r.Records, Took: fromMillis(1000 * r.Seconds), BySecond: r.Timeline,
		Refused: r.Errors}
	o.setLatency(r.Latency)
	return o
}

func (o *Outcome) setLatency(l *report.Latency) {
	if l != nil {
		o.P50, o.P99, o.P999 = fromMillis(l.P50), fromMillis(l.P99), fromMillis(l.P999)
	}
}

// counts fails unless the broker has stored as many messages as it has acknowledged.
func (o Outcome) counts(stored int64) error {
	if stored != o.Acked {
		return fmt.Errorf("%d messages acknowledged, but the broker has %d", o.Acked, stored)
	}
	return nil
}

// PerSecond returns the message rate.
func (o Outcome) PerSecond() float64 { return float64(o.Acked) / max(o.Took.Seconds(), 1e-9) }

// Peer is a broker with one configuration. Its methods are called in this order, with Publish and
// Verify repeated for each warmup and run.
type Peer interface {
	// Start starts the broker as a separate process with new data, and returns when it is ready.
	Start(ctx context.Context, dir string) error

	// Prepare creates the topic or streams for a run.
	Prepare(ctx context.Context, w Workload) error

	// Publish runs the workload and waits for all responses.
	Publish(ctx context.Context, w Workload) (Outcome, error)

	// Verify reads everything back, and fails unless each acknowledged message is stored once and
	// in its producer's order. It removes what Prepare created.
	Verify(ctx context.Context, o Outcome) error

	// Stop stops the process. It is also called after a failure.
	Stop() error
}

// selfChecked is embedded by a peer whose Publish does its own preparing and checking.
type selfChecked struct{}

func (selfChecked) Prepare(context.Context, Workload) error { return nil }
func (selfChecked) Verify(context.Context, Outcome) error   { return nil }

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func fromMillis(ms float64) time.Duration { return time.Duration(ms * float64(time.Millisecond)) }
