package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeRemote responds with the partition's tiered storage.
func (p *partition) describeRemote(r *mail.Request) *proto.Error {
	start, size := int64(p.Replica.LogStartOffset()), uint64(p.Log.SizeBytes())
	p.machine.Reply(r, &proto.RemotePartition{Partition: uint32(p.Number), LeaderEpoch: int32(p.LeaderEpoch()),
		LogStartOffset: start, LocalStartOffset: start, RemoteEndOffset: -1,
		LogEndOffset: int64(p.Replica.LogEndOffset()), LocalBytes: size, TotalBytes: size,
		RestorePointMs: -1, VerifiedMs: -1})
	return nil
}
