package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A Fetch of several partitions sends each shard one request, which lists the partitions that have
// records or no watch. The shards share the response's byte limit. If a shard runs out of room while
// others leave theirs unused, the Fetch asks again.

// batchBytes returns the expected size of a batch.
func (f *fetch) batchBytes() int { return max(f.largest, f.largestBefore, 1) }

// hasRoom reports whether another batch is likely to fit in the response.
func (f *fetch) hasRoom() bool { return f.bytesRead == 0 || f.bytesMax-f.bytesRead >= f.batchBytes() }

// askShards has the shards watch the unknown parts. If read is set, they first read those parts and
// all others that have records.
func (f *fetch) askShards(read bool) {
	s := f.session
	if f.sets == nil {
		f.sets = make([]mail.FetchSet, s.reactor.Shards())
	}
	for i := range f.sets {
		f.sets[i] = mail.FetchSet{Parts: f.sets[i].Parts[:0], BatchBytes: f.batchBytes(), Holding: f.bytesRead > 0}
	}
	wanted := func(p *fetchPart) bool { return p.state == partUnknown || read && p.available > 0 }
	from, count := f.asked, 0
	if read && f.available > 0 {
		from = 0
	}
	for i := from; i < f.routed; i++ {
		if wanted(&f.parts[i]) {
			count++
		}
	}
	// Each part adds its share to its shard's room, in the client's order and while there is any.
	var rooms [core.ShardsMax]int
	room, shards := f.bytesMax-f.bytesRead, 0
	share := max(room/count, f.batchBytes(), readBytesMin)
	for i := from; i < f.routed; i++ {
		p := &f.parts[i]
		if !wanted(p) {
			continue
		}
		shard, limit := s.reactor.Shard(p.partition.ID), 0
		if read && p.preferred == 0 {
			limit = min(p.bytesMax, share+int(p.available)) // the counted bytes must fit
			if first := room == f.bytesMax-f.bytesRead; first || room >= f.batchBytes() {
				given := min(max(limit, f.batchBytes()), room)
				rooms[shard], room = rooms[shard]+given, room-given
			}
		}
		set := &f.sets[shard]
		if len(set.Parts) == 0 {
			shards++
		}
		set.Parts = append(set.Parts, mail.FetchPart{ID: requestID(f.number, i),
			WatchID: s.watches.renew(p, shard), Partition: p.partition.ID, Offset: p.offset,
			LeaderEpoch: p.leaderEpoch(), BytesMax: uint32(limit), ReadyBytes: f.readyBytes(p)})
		p.state = partAsked
		f.setAvailable(p, 0)
	}
	f.asked, f.unknown, f.inFlight = f.routed, 0, count+shards
	f.skipped, f.lastRead = false, f.lastRead || read && f.due
	for shard := range f.sets {
		if len(f.sets[shard].Parts) == 0 {
			continue
		}
		q := f.request(mail.RequestFetchSet, 0)
		q.Body, q.BytesMax = &f.sets[shard], uint32(rooms[shard])
		if rooms[shard] > 0 {
			q.BytesMax += uint32(room / shards)
		}
		// The backlog stays bounded, because a connection has only one set per shard in flight.
		s.conn.Submit(core.ShardID(shard), &q)
	}
}

// storeSet stores the results of a shard's set.
func (f *fetch) storeSet(shard core.ShardID) {
	s := f.session
	f.inFlight--
	f.pollAt = s.reactor.Uptime() + pollInterval
	for i := range f.sets[shard].Parts {
		result := &f.sets[shard].Parts[i]
		if result.Outcome == mail.FetchFailed {
			continue
		}
		f.inFlight--
		p := &f.parts[uint32(result.ID)]
		p.bounds = partBounds(result)
		if p.offset < p.bounds.start {
			p.preferred = 0 // a follower may no longer have these expired records
		}
		s.watches.start(p, result)
		switch {
		case p.preferred != 0:
			s.redirects.record(p.partition.ID, s.reactor.Uptime())
			p.state, p.redirected, f.due = partDone, true, true
		case result.Batches != nil:
			f.storeBatches(p, shard, result.Batches)
		default:
			f.update(p, &watch{available: result.Available, readyBytes: result.ReadyBytes,
				bounds: p.bounds})
			f.skipped = f.skipped ||
				result.Outcome == mail.FetchWatched && result.BytesMax > 0 && result.Available > 0
		}
	}
}
