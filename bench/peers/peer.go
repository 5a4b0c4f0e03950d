package main

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

const runsMax = 100

// partitions is how many our topics have where the other side has none.
const partitions = 128

// Workload is what every broker is given.
type Workload struct {
	RecordBytes int
	// 1: every message is a request of its own; 0: the client's defaults decide, also on InFlight
	BatchRecords   int
	Connections    int
	InFlight       int // on each connection
	Partitions     int
	RetentionBytes int64         // of each partition; 0 keeps everything
	Duration       time.Duration // 0: Records end the run
	Records        int64         // 0: Duration does
}

// Outcome is what a broker has acknowledged.
type Outcome struct {
	Acked          int64
	Took           time.Duration
	P50, P99, P999 time.Duration // of a request; 0 when it was not measured
	BySecond       []float64     // messages in each whole second, where the client tells
	Refused        int64         // requests
	DiskBytes      uint64        // the most that the turn took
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

// PerSecond is the rate.
func (o Outcome) PerSecond() float64 { return float64(o.Acked) / max(o.Took.Seconds(), 1e-9) }

// Peer is a broker in one setting. Its methods are called in this order, Publish and Verify as
// often as there are warm-ups and runs.
type Peer interface {
	// Start starts the broker as a process of its own with new data in a folder, and returns when
	// it serves.
	Start(ctx context.Context, dir string) error

	// Prepare makes what a run publishes into.
	Prepare(ctx context.Context, w Workload) error

	// Publish publishes until the workload is over and everything is answered.
	Publish(ctx context.Context, w Workload) (Outcome, error)

	// Verify reads everything back and fails unless each acknowledged message is there once and in
	// its producer's order. It removes what Prepare has made.
	Verify(ctx context.Context, o Outcome) error

	// Stop ends the process. It is called also when something has failed.
	Stop() error
}

// selfChecked is embedded by a peer whose Publish does its own preparing and checking.
type selfChecked struct{}

func (selfChecked) Prepare(context.Context, Workload) error { return nil }
func (selfChecked) Verify(context.Context, Outcome) error   { return nil }

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func fromMillis(ms float64) time.Duration { return time.Duration(ms * float64(time.Millisecond)) }
