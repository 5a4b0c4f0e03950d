package shard

import (
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/remote"
)

// describeRemote starts the request's operation, if it has one, and responds with the partition's
// tiered storage. It sends nothing to the bucket.
func (p *partition) describeRemote(r *mail.Request) *proto.Error {
	m, start := p.machine, p.Replica.LogStartOffset()
	d := &proto.RemotePartition{Partition: uint32(p.Number), LeaderEpoch: int32(p.LeaderEpoch()),
		Mode: m.RemoteMode().String(), BucketUsable: m.BucketUsable(),
		LogStartOffset: int64(start), LocalStartOffset: int64(max(start, p.Log.LocalStart())), RemoteEndOffset: -1,
		LogEndOffset: int64(p.Replica.LogEndOffset()), LocalBytes: uint64(max(p.Log.SizeBytes(), 0)),
		RemoteBytes: uint64(p.Manifest.Bytes(start)), TotalBytes: uint64(max(p.Log.TotalBytes(), 0)),
		RestorePointMs: -1, VerifiedMs: -1}
	if d.RemoteBytes > 0 {
		d.RemoteEndOffset = int64(p.Manifest.Next)
		for _, origin := range p.Manifest.Origins {
			if origin.Cluster != m.RemoteStatus().ClusterID && origin.Next > start {
				d.Inherited = append(d.Inherited, object.PartitionPrefix(origin.Cluster, p.ID))
			}
		}
	}
	if part := p.remotePart(); part != nil {
		if action, ok := r.Body.(proto.RemoteAction); ok {
			if err := startRemote(part, action, d.RemoteBytes > 0); err != nil {
				return err
			}
		}
		status := part.Status()
		describeUploads(d, &status)
	}
	m.Reply(r, d)
	return nil
}

// startRemote starts an operation. It skips a partition to which the operation does not apply, because
// a request can select many topics. The partition's description tells the client why.
func startRemote(part *remote.Part, action proto.RemoteAction, hasObjects bool) *proto.Error {
	switch status := part.Status(); {
	case action == proto.RemoteActionResume:
		return part.Resume()
	case status.Fenced || part.Shard.RemoteMode() == port.RemoteFenced:
	case action == proto.RemoteActionFlush && status.Uploading:
		return part.Flush()
	case action == proto.RemoteActionVerify && (status.Uploading || hasObjects):
		return part.Verify()
	}
	return nil
}

func describeUploads(d *proto.RemotePartition, s *remote.Status) {
	const ms = int64(time.Millisecond)
	d.Uploading, d.Index, d.RestorePointIndex = s.Uploading, uint64(s.Index), uint64(s.PointIndex)
	d.RestorePointIntervalMs, d.UnprotectedMs = s.PointIntervalNanos/ms, (s.UnprotectedNanos+ms-1)/ms
	d.BlockingTransaction, d.FencedBy, d.LastError = s.BlockedBy, s.FencedBy, errorText(s.LastErr)
	d.Verifying, d.VerifyError = s.Verifying, errorText(s.VerifyErr)
	d.MissingObjects, d.MissingKey = uint32(s.MissingObjects), s.MissingKey
	if s.PointTime != 0 {
		d.RestorePointMs = s.PointTime
	}
	if s.VerifiedTime != 0 {
		d.VerifiedMs = s.VerifiedTime
	}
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
