package remote

import (
	"cmp"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Describe starts the request's operation, if it has one, and responds with the partition's
// tiered storage. It sends nothing to the bucket. part is nil if the partition has never been tiered.
func Describe(p *port.Partition, log *segment.Log, part *Part, r *mail.Request) *proto.Error {
	m, start := p.Shard, p.Replica.LogStartOffset()
	d := &proto.RemotePartition{Partition: uint32(p.Number), LeaderEpoch: int32(p.LeaderEpoch()),
		Mode: m.RemoteMode().String(), BucketUsable: m.BucketUsable(),
		LogStartOffset: int64(start), LocalStartOffset: int64(max(start, log.LocalStart())), RemoteEndOffset: -1,
		LogEndOffset: int64(p.Replica.LogEndOffset()), LocalBytes: uint64(max(log.SizeBytes(), 0)),
		RemoteBytes: uint64(p.Manifest.Bytes(start)), TotalBytes: uint64(max(log.TotalBytes(), 0)),
		RestorePointMs: -1, VerifiedMs: -1}
	if d.RemoteBytes > 0 {
		d.RemoteEndOffset = int64(p.Manifest.Next)
		for _, origin := range p.Manifest.Origins {
			if origin.Cluster != m.RemoteStatus().ClusterID && origin.Next > start {
				d.Inherited = append(d.Inherited, object.PartitionPrefix(origin.Cluster, p.ID))
			}
		}
	}
	if part != nil {
		if action, ok := r.Body.(proto.RemoteAction); ok {
			if err := startAction(part, action, d.RemoteBytes > 0); err != nil {
				return err
			}
		}
		status := part.Status()
		describeUploads(d, &status)
	}
	m.Reply(r, d)
	return nil
}

// startAction starts an operation. It skips a partition to which the operation does not apply, because
// a request can select many topics. The partition's description tells the client why.
func startAction(part *Part, action proto.RemoteAction, hasObjects bool) *proto.Error {
	switch status := part.Status(); {
	case action == proto.RemoteActionResume:
		return part.Resume()
	case status.Fenced || part.Shard.RemoteMode() == port.RemoteFenced:
	case action == proto.RemoteActionFlush && status.Uploading:
		return part.FlushAndCheck()
	case action == proto.RemoteActionVerify && (status.Uploading || hasObjects):
		return part.Verify()
	}
	return nil
}

func describeUploads(d *proto.RemotePartition, s *Status) {
	const ms = int64(time.Millisecond)
	d.Uploading, d.Index, d.RestorePointIndex = s.Uploading, uint64(s.Index), uint64(s.PointIndex)
	d.RestorePointIntervalMs, d.UnprotectedMs = s.PointIntervalNanos/ms, (s.UnprotectedNanos+ms-1)/ms
	d.BlockingTransaction, d.FencedBy, d.LastError = s.BlockedBy, s.FencedBy, errorText(s.LastErr)
	d.Verifying, d.VerifyError = s.Verifying, errorText(s.VerifyErr)
	d.MissingObjects, d.MissingKey = uint32(s.MissingObjects), s.MissingKey
	d.RestorePointMs, d.VerifiedMs = cmp.Or(s.PointTime, -1), cmp.Or(s.VerifiedTime, -1)
}

// errorTextMax limits an error's text in a response. It can quote the bucket's server, and a response
// has up to 10,000 partitions.
const errorTextMax = 300

func errorText(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), errorTextMax)], "")
}
