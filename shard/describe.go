package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// describedDamagesMax bounds the damaged ranges that a partition's description
// lists; how many there are is said beside them.
const describedDamagesMax = 100

// describe answers with a partition's offsets and size, and with how whole its
// records are known to be; RequestVerify first has them read again. A partition
// that cannot serve says why.
func (p *partition) describe(r *mail.Request) {
	m := p.Shard
	if r.Kind == mail.RequestVerify {
		m.Store.Verify(p.Log)
		p.local.scrubFollowers()
	}
	storage := partitionStorage(m.Store, p.Log)
	storage.Verifying = p.local.followersScrub() || storage.Verifying
	storage.Followers = p.local.followerResults()
	m.Answer = mail.Answer{
		Kind: mail.AnswerDescribe, Conn: r.Conn, ID: r.ID, Partition: p.ID,
		LeaderEpoch: p.LeaderEpoch(),
		Offset:      -1, Timestamp: -1, LogStartOffset: p.Replica.LogStartOffset(),
		HighWatermark: p.HighWatermark(),
		LogEndOffset:  p.Replica.LogEndOffset(), SizeBytes: p.Log.SizeBytes(), Received: r.Received,
		Body: storage,
	}
	m.Send(r.Reactor)
}

// partitionStorage is what is known of a log's records, for the wire. Ranges that
// lost nothing a consumer could read, or that lie below the log start, are left out.
func partitionStorage(store *segment.Store, log *segment.Log) *proto.PartitionStorage {
	v := store.Verification(log)
	s := &proto.PartitionStorage{VerifiedMs: -1, Verifying: v.Asked,
		SealedBytes: uint64(max(v.SealedBytes, 0))}
	if v.Since > 0 {
		s.VerifiedMs = v.Since / int64(time.Millisecond)
	}
	start := log.StartOffset()
	for _, d := range log.Damaged() {
		if d.Next <= start || d.Start >= d.Next {
			continue
		}
		if s.DamagesTotal++; len(s.Damages) < describedDamagesMax {
			s.Damages = append(s.Damages, proto.StoredDamage{
				Range: proto.DamagedRange{BaseOffset: int64(max(d.Start, start)),
					NextOffset: int64(d.Next)},
				FoundMs: d.Found / int64(time.Millisecond), File: d.File, Text: d.Cause.Error(),
			})
		}
	}
	return s
}
