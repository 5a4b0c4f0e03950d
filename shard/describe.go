package shard

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// describedCorruptRangesMax limits the corrupt ranges listed in a partition's description. The
// total count is reported separately.
const describedCorruptRangesMax = 100

// describe responds with a partition's offsets, size, corrupt ranges, shard and load. RequestVerify first
// starts a scrub. A partition that cannot serve responds with the reason.
func (p *partition) describe(r *mail.Request) {
	m := p.machine
	if r.Kind == mail.RequestVerify {
		m.Store.Verify(p.Log)
		p.local.scrubFollowers()
	}
	storage := partitionStorage(m.Store, p.Log)
	storage.Verifying = p.local.followersScrubbing() || storage.Verifying
	storage.Followers = p.local.followerResults()
	a := p.NewResponse(mail.ResponseDescribe, r.Conn, r.ID, r.Received)
	a.SizeBytes = p.Log.SizeBytes()
	a.Body = &proto.PartitionDescription{Storage: storage, Shard: p.describeShard()} // the reactor adds the rest
	m.Send(r.Reactor)
}

// describeShard returns this shard's number, and the load that the partition puts on it.
func (p *partition) describeShard() *proto.PartitionShard {
	s := &proto.PartitionShard{Number: uint16(p.machine.Options.Shard)}
	if local := p.machine.replicas.byID[p.ID]; local != nil {
		s.PartitionLoadPermille = uint16(math.Round(1000 * local.Load()))
	}
	return s
}

// describeReplicaSize responds with the bytes that a replica stores on this node. It needs no leader or
// quorum, so it also works for a follower that lags and for a partition that is offline.
func (m *Machine) describeReplicaSize(r *mail.Request) {
	local := m.replicas.byID[r.Partition]
	if local == nil || local.applied.Log == nil {
		m.Reject(r, m.missingPartitionError(r.Partition))
		return
	}
	m.Reply(r, max(0, local.applied.Log.SizeBytes()))
}

// partitionStorage describes a log's integrity in wire format. It omits corrupt ranges that lost no
// readable records or are below the log start.
func partitionStorage(store *segment.Store, log *segment.Log) *proto.PartitionStorage {
	v := store.Verification(log)
	s := &proto.PartitionStorage{VerifiedMs: -1, Verifying: v.Requested,
		SealedBytes: uint64(max(v.SealedBytes, 0))}
	if v.Since > 0 {
		s.VerifiedMs = v.Since / int64(time.Millisecond)
	}
	start := log.StartOffset()
	for _, d := range log.ListedCorruption() {
		if d.Next <= start || d.Start >= d.Next {
			continue
		}
		if s.DamagesTotal++; len(s.Damages) < describedCorruptRangesMax {
			s.Damages = append(s.Damages, proto.StoredDamage{
				Range: proto.DamagedRange{BaseOffset: int64(max(d.Start, start)),
					NextOffset: int64(d.Next)},
				FoundMs: d.FoundAt / int64(time.Millisecond), File: d.File, Text: d.Cause.Error(),
			})
		}
	}
	return s
}
