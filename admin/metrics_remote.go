package admin

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/shard"
)

// RemoteSample is what a node knows about its bucket. Taking it sends no request to the bucket.
type RemoteSample struct {
	Report   report.Remote
	Requests []BucketRequests

	Active       bool  `metric:"pulsemq_remote_active 1 if the cluster uploads to its bucket. 0 until a topic is tiered, and while the cluster is fenced."`
	Fenced       bool  `metric:"pulsemq_remote_fenced 1 if the cluster has stopped using its bucket because another cluster may need the same objects."`
	Holds        int64 `metric:"pulsemq_remote_holds Restored clusters for which this cluster keeps objects in the bucket, even after they expire."`
	Unavailable  bool  `metric:"pulsemq_remote_unavailable 1 if this node's last check of the bucket failed."`
	PendingNanos int64 `metric:"pulsemq_remote_metadata_unprotected_seconds Age of the oldest change to topics, settings, users or grants that is not in the bucket yet."`
}

// BucketRequests counts a node's requests of one operation: put, get, list or delete.
type BucketRequests struct {
	Operation string
	Requests  uint64  `metric:"pulsemq_remote_requests_total Requests to the bucket, by operation."`
	Errors    uint64  `metric:"pulsemq_remote_errors_total Failed requests to the bucket, by operation."`
	Bytes     uint64  `metric:"pulsemq_remote_transferred_bytes_total Bytes uploaded to the bucket (put) and downloaded from it (get)."`
	Seconds   float64 `metric:"pulsemq_remote_request_seconds_total Time spent in requests to the bucket, by operation. It excludes waits for the rate limits."`
}

// remote writes the node's metrics of the bucket.
func (m *Metrics) remote(p *page) {
	sample := m.options.Remote()
	p.declared(&sample, ofProcess)
	for i := range sample.Requests {
		p.declared(&sample.Requests[i], ofProcess, label{"operation", sample.Requests[i].Operation})
	}
}

// remoteTopics writes the metrics of each topic that uses the bucket. Other topics get no series.
func remoteTopics(p *page, partitions []shard.RemoteStats) {
	slices.SortStableFunc(partitions, func(a, b shard.RemoteStats) int { return strings.Compare(a.Topic, b.Topic) })
	var names []string
	var sums []samples
	for i := range partitions {
		one := &partitions[i]
		if (i == 0 || one.Topic != partitions[i-1].Topic) && len(names) <= topicSeriesMax {
			names, sums = append(names, one.Topic), append(sums, nil)
			if len(names) > topicSeriesMax {
				names[topicSeriesMax] = topicOthers
			}
		}
		sums[len(sums)-1].add(one, ofTopic)
		if p.blockers != nil && one.OverdueNanos > 0 && one.BlockedBy != "" {
			p.blockers[names[len(names)-1]] = one.BlockedBy
		}
	}
	for i, name := range names {
		p.series(sums[i], label{"topic", name})
	}
}
