package shard

import (
	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/core"
)

// Counts are a shard's produce and fetch counters since startup. They belong to the shard's thread,
// and the loop publishes copies (Snapshot) for metrics.
type Counts struct {
	Requests uint64

	Delayed          uint64 `metric:"pulsemq_delayed_batches_total Batches that had to wait for memory (see producer.overload)."`
	Duplicates       uint64 `metric:"pulsemq_duplicates_total Retried batches that were dropped as duplicates."`
	RolledBack       uint64 `metric:"pulsemq_rollbacks_total Times that a partition was rolled back to its last durable write."`
	Elections        uint64 `metric:"pulsemq_leader_elections_total Times that this node became the leader of a partition."`
	UncleanElections uint64 `metric:"pulsemq_unclean_elections_total Leader elections that proceeded without all replicas after a power loss and may have lost messages."`

	ShardMoves         uint64 `metric:"pulsemq_shard_moves_total Partitions that have moved from this shard to another one of the node."`
	ShardMovesCanceled uint64 `metric:"pulsemq_shard_moves_canceled_total Moves to another shard that were given up, usually because the partition's work did not finish in time."`

	Ring  Histogram // from the reactor to the shard
	Write Histogram // time until a batch is written, for durability batch and none
	Sync  Histogram // time until a batch is durable, for durability sync
	Total Histogram // time from the reactor until a produce response leaves the shard

	JournalFsync, SegmentFsync Histogram
	TurnGap                    Histogram // from when a turn was due until it ended
}

// Histogram is an HdrHistogram of nanoseconds, up to one minute, with two significant digits.
type Histogram struct{ *hdrhistogram.Histogram }

const (
	histogramMin    = 1_000
	histogramMax    = 60_000_000_000
	histogramDigits = 2
)

func newHistogram() Histogram {
	return Histogram{hdrhistogram.New(histogramMin, histogramMax, histogramDigits)}
}

// record adds a value, clamped to the histogram's range.
func (h Histogram) record(nanos int64) {
	_ = h.RecordValue(min(max(nanos, histogramMin), histogramMax))
}

func (h Histogram) clone() Histogram {
	c := newHistogram()
	c.Merge(h.Histogram)
	return c
}

func (c *Counts) histograms() []*Histogram {
	return []*Histogram{&c.Ring, &c.Write, &c.Sync, &c.Total, &c.JournalFsync, &c.SegmentFsync, &c.TurnGap}
}

func (c *Counts) init() {
	for _, h := range c.histograms() {
		*h = newHistogram()
	}
}

// RecordFsync counts a finished journal commit or segment fsync.
func (m *Machine) RecordFsync(journal bool, nanos int64) {
	if journal {
		m.counts.JournalFsync.record(nanos)
	} else {
		m.counts.SegmentFsync.record(nanos)
	}
}

// RecordTurnGap counts the time from when a turn was due until it ended.
func (m *Machine) RecordTurnGap(nanos int64) { m.counts.TurnGap.record(nanos) }

// stage returns the latency histogram for a durability level: Sync for sync, and otherwise Write.
func (c *Counts) stage(level core.Durability) Histogram {
	if level == core.DurabilitySync {
		return c.Sync
	}
	return c.Write
}
