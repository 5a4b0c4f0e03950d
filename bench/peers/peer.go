package main

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/bench/report"
)

// A peer is a broker with one configuration.
type peer struct {
	key, name string
	// start starts the broker with new data, and returns the function that measures it.
	start func(context.Context, *turn) (measureFunc, error)
}

// A measureFunc creates a topic, calls turn.settle, sends the load, and verifies that the broker has
// stored every acknowledged message. It is called for the warmup and for the run.
type measureFunc func(context.Context, shape) (outcome, error)

// peers lists the brokers of the contests. Their keys appear in -peers and in contests.go.
var peers = []peer{
	{"none", "PulseMQ, none", pulseMQ("none")},
	{"batch", "PulseMQ, batch", pulseMQ("batch")},
	{"sync", "PulseMQ, sync", pulseMQ("sync")},
	{"kafka", "Apache Kafka, default settings", apacheKafka(0)},
	{"kafka-flush", "Apache Kafka, flush.messages=1", apacheKafka(1)},
	{"nats", "NATS JetStream, default settings", jetStream(nats.SyncDefault, false)},
	{"nats-always", "NATS JetStream, sync_interval: always", jetStream(nats.SyncAlways, false)},
	{"nats-fast", "NATS JetStream, fast batch publish, default settings", jetStream(nats.SyncDefault, true)},
	{"disk", "the disk, direct writes", rawDisk(ceiling.Write)},
	{"disk-sync", "the disk, writes with fdatasync", rawDisk(ceiling.WriteSync)},
	{"echo", "no-op server", noOpServer},
}

// shape is the load that every peer receives. Its messages have recordBytes each.
type shape struct {
	// With 1, each message is its own request. With 0, the client's defaults apply, also to inFlight.
	batch          int
	connections    int
	inFlight       int           // on each connection
	retentionBytes int64         // of each partition; 0 keeps everything
	duration       time.Duration // 0: records end the run
	records        int64         // 0: duration does
}

// bulk reports whether a load is too large to read back.
func (s shape) bulk() bool { return s.records > 0 || s.retentionBytes > 0 }

// outcome is the result of a peer's run. clients/Load.java writes it as JSON.
type outcome struct {
	Acked          int64
	Took           time.Duration
	P50, P99, P999 time.Duration // of a request; 0 if it was not measured
	BySecond       []float64     // messages in each full second, if the client reports them
	Rejected       int64         // requests
	Version        string        // of another broker
}

func (o *outcome) setLatency(l *report.Latency) {
	if l != nil {
		o.P50, o.P99, o.P999 = time.Duration(l.P50*1e6), time.Duration(l.P99*1e6), time.Duration(l.P999*1e6)
	}
}

// rate returns the acknowledged messages per second. It is 0 for a warmup that was too short for any.
func (o *outcome) rate() float64 { return float64(o.Acked) / max(o.Took, 1).Seconds() }

func (o *outcome) recordWarmup(row *report.Row, subject string) {
	var latency *report.Latency
	if o.P50 > 0 {
		latency = &report.Latency{P50: report.Millis(o.P50), P99: report.Millis(o.P99)}
	}
	row.RecordWarmup(subject, o.rate(), latency)
}

// turn is one run of one peer, in a fixture of its own.
type turn struct {
	*fixture
	series     *series
	row        *report.Row // of the contest's entry
	nodes      int         // each has a replica
	partitions int         // or streams
	topics     int
}

// newTopic returns a name that the turn has not used yet.
func (t *turn) newTopic() string {
	t.topics++
	return fmt.Sprint("peers-", t.topics)
}

// settle waits for the disk before a load of batches, because the previous one deleted gigabytes.
func (t *turn) settle(ctx context.Context, s shape) error {
	if t.series.rest == 0 || s.batch == 1 {
		return nil
	}
	return host.Quiet(ctx, t.dir)
}
