package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// Stats describes the tiered storage of one partition that the shard leads, or of all of them.
type Stats struct {
	Topic     string
	BlockedBy string // the transactional ID that delays the next restore point, or ""

	Partitions       int   `metric:"pulsemq_remote_partitions Partitions that the shard leads and that are uploaded or have records in the bucket."`
	RemoteBytes      int64 `metric:"pulsemq_remote_bytes Size of the objects in the bucket, for the partitions that the shard leads." topic:"pulsemq_topic_remote_bytes Size of the objects in the bucket, for the partitions that this node leads. Only topics that use the bucket have the pulsemq_topic_remote series."`
	LocalBytes       int64 `metric:"pulsemq_remote_local_bytes Size on the local disk of the tiered partitions that the shard leads."`
	PendingBytes     int64 `metric:"pulsemq_remote_pending_bytes Bytes that are not in an object yet. Up to 16 MiB per partition is normal."`
	UnprotectedNanos int64 `metric:"pulsemq_remote_unprotected_seconds Age of the oldest change to a tiered partition that a restore from the bucket would lose." topic:"pulsemq_topic_remote_unprotected_seconds Age of the oldest change that a restore from the bucket would lose, by topic."`
	OverdueNanos     int64 `topic:"pulsemq_topic_remote_overdue_seconds The unprotected time if it exceeds three times remote.restore.point.ms, and otherwise 0."`
	Fenced           int   `topic:"pulsemq_topic_remote_fenced_partitions Partitions that have stopped uploading because the bucket has a restore point that is not from their log."`
	MissingObjects   int   `topic:"pulsemq_topic_remote_missing_objects Objects that the last verification did not find in the bucket."`
}

// Stats describes the partition, and reports whether it uses the bucket. It reads only memory.
func (p *Part) Stats(log *segment.Log) (one Stats, used bool) {
	status, stored := p.Status(), p.Manifest.Bytes(p.Replica.LogStartOffset())
	if !status.Uploading && !status.Fenced && stored == 0 {
		return one, false
	}
	one = Stats{Topic: p.Topic.Name, BlockedBy: status.BlockedBy, Partitions: 1, RemoteBytes: stored,
		LocalBytes: log.SizeBytes(), PendingBytes: status.PendingBytes,
		UnprotectedNanos: status.UnprotectedNanos, MissingObjects: status.MissingObjects}
	if status.UnprotectedNanos > core.RemoteOverdueIntervals*status.PointIntervalNanos {
		one.OverdueNanos = status.UnprotectedNanos
	}
	if status.Fenced {
		one.Fenced = 1
	}
	return one, true
}

// Add adds one partition to a sum.
func (sum *Stats) Add(one Stats) {
	sum.Partitions++
	sum.RemoteBytes += one.RemoteBytes
	sum.LocalBytes += one.LocalBytes
	sum.PendingBytes += one.PendingBytes
	sum.UnprotectedNanos = max(sum.UnprotectedNanos, one.UnprotectedNanos)
}
