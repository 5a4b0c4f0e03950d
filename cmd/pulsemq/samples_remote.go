package main

import (
	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/shard/port"
)

// remoteSample returns what the node knows about its bucket, from memory.
func (b *broker) remoteSample() admin.RemoteSample {
	status, now := b.node.RemoteStatus.Load(), b.clock.Monotonic()
	sample := admin.RemoteSample{
		Report: report.Remote{Node: uint32(b.config.Broker.NodeID),
			Mode: status.Mode.String(), Usable: status.Usable(now), Problem: status.Problem, Foreign: status.Foreign,
			Controller: status.Controller, Epoch: b.node.Views.Load().Epoch(), UploadedEpoch: status.Uploaded,
			Uploaded: uploadTime(status.UploadedAt), Pending: status.Pending, FenceReason: status.FenceReason},
		Active: status.Mode == port.RemoteActive, Fenced: status.Mode == port.RemoteFenced,
		Unavailable: status.Problem != "", Holds: int64(len(status.Holds)),
	}
	for _, h := range status.Holds {
		sample.Report.Holds = append(sample.Report.Holds, report.RemoteHold{Holder: h.Holder, Since: uploadTime(h.Since)})
	}
	if status.Pending {
		sample.PendingNanos = max(now-status.PendingSince, 0)
	}
	if b.bucket == nil {
		return sample
	}
	sample.Report.URL = bucket.Location(b.config)
	stats := b.bucket.Stats()
	for kind := core.BucketPut; kind <= core.BucketDelete; kind++ {
		s := &stats[kind]
		sample.Requests = append(sample.Requests, admin.BucketRequests{Operation: kind.String(),
			Requests: s.Requests, Errors: s.Errors, Bytes: s.Bytes, Seconds: s.Seconds})
	}
	return sample
}
