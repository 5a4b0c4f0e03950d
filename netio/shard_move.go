package netio

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// While a partition moves to another shard, a reactor holds its requests, and then sends them to that shard in
// their original order (ADR 8). Sessions submit requests as usual.

// pause is a reactor's state during a move. The connections' flow-control windows and backlogRequestsMax bound
// its lists.
type pause struct {
	partition core.PartitionID // 0 if nothing is moving
	shard     core.ShardID     // which the partition is leaving

	returned []mail.Request // by the shard
	held     []mail.Request // for the partition; their batches are on the heap
	holding  map[mail.ConnRef]bool
	later    []shardRequest // for particular shards
	// endings ended connections or lease subscriptions on the old shard. The partition may have taken their leases along.
	endings []mail.Request
}

type shardRequest struct {
	shard   core.ShardID
	request mail.Request
}

// ShardBound is a Session that has state on the shards of particular partitions.
type ShardBound interface {
	// PartitionMoved is called before the reactor sends the partition's held requests to its new shard.
	PartitionMoved(id core.PartitionID, from, to core.ShardID)
	// StillSubscribed reports whether a held mail.RequestSubscribe is still wanted.
	StillSubscribed(request *mail.Request) bool
}

// Moving reports whether a partition's requests are being held.
func (r *Reactor) Moving(id core.PartitionID) bool { return id == r.pause.partition && id != 0 }

// intercept notes a request that is sent during a pause, and reports whether it is held.
func (p *pause) intercept(shard core.ShardID, request *mail.Request) bool {
	if request.Partition == p.partition {
		p.held, p.holding[request.Conn] = append(p.held, *request), true
		return true
	}
	ends := request.Kind == mail.RequestDisconnect || request.Kind == mail.RequestUnlease && request.Partition == 0
	if ends && shard == p.shard {
		p.endings = append(p.endings, *request)
	}
	// An ending must not overtake a worker's acks. A survey of all partitions could miss the moving one.
	if ends && p.holding[request.Conn] || request.Kind == mail.RequestGroupOffsets || request.Kind == mail.RequestQueues {
		p.later = append(p.later, shardRequest{shard, *request})
		return true
	}
	return false
}

// postpones reports whether a response must stay in its ring. The next move can begin before the reactor has read the
// end of the previous one from another shard's ring.
func (p *pause) postpones(a *mail.Response) bool {
	return p.partition != 0 && a.Kind == mail.ResponsePause
}

// handleMove handles the responses that belong to a move.
func (r *Reactor) handleMove(shard core.ShardID, a *mail.Response) {
	switch a.Kind {
	case mail.ResponsePause:
		r.send(shard, &mail.Request{Kind: mail.RequestPaused, ID: a.ID})
		r.pause = pause{partition: a.Partition, shard: shard, holding: map[mail.ConnRef]bool{}}
	case mail.ResponseResume:
		r.endPause()
	default:
		if request := a.Body.(*mail.Request); r.Moving(request.Partition) {
			r.pause.returned = append(r.pause.returned, *request)
		} else {
			r.resubmit(r.Shard(request.Partition), request)
		}
	}
}

// endPause sends the held requests to the partition's shard, which is the old one if the move was canceled.
func (r *Reactor) endPause() {
	p := r.pause
	r.pause = pause{}
	r.links[p.shard].Reactor.Kick() // for a pause that was postponed
	to := r.Shard(p.partition)
	for _, slot := range r.slots {
		if c := slot.conn; c != nil && to != p.shard && c.usedShards&(1<<p.shard) != 0 {
			c.usedShards |= 1 << to
			if session, ok := c.session.(ShardBound); ok && c.state == connOpen {
				session.PartitionMoved(p.partition, p.shard, to)
			}
		}
	}
	for i := range p.returned {
		r.resubmit(to, &p.returned[i])
	}
	shared := make(packs, len(r.links))
	for i := range p.held {
		request := &p.held[i]
		if request.Kind == mail.RequestProduce {
			r.copyBatch(request, to, shared)
		}
		if request.Kind != mail.RequestSubscribe || r.stillSubscribed(request) {
			r.send(to, request)
		}
	}
	for i := range p.later {
		r.send(p.later[i].shard, &p.later[i].request)
	}
	for i := range p.endings {
		r.send(to, &p.endings[i])
	}
}

// resubmit sends a request that a shard has given back, unless nobody waits for it anymore.
func (r *Reactor) resubmit(to core.ShardID, request *mail.Request) {
	if c := r.conn(request.Conn); c != nil && (request.Kind != mail.RequestSubscribe || r.stillSubscribed(request)) {
		c.Submit(to, request)
	}
}

func (r *Reactor) stillSubscribed(request *mail.Request) bool {
	c := r.conn(request.Conn)
	if c == nil || c.state != connOpen {
		return false
	}
	session, ok := c.session.(ShardBound)
	return ok && session.StillSubscribed(request)
}

// takeBatch copies a batch that was read for a shard out of that shard's arena, because its partition is moving or has
// moved to another one. Only one shard can release the slabs of an arena, and held batches must not fill it.
func (r *Reactor) takeBatch(request *mail.Request, from core.ShardID) {
	old := request.Slab
	if r.Moving(request.Partition) {
		request.Slab, request.Start = core.NewSlab(slices.Clone(batchOf(request)), nil), 0
	} else {
		r.copyBatch(request, r.Shard(request.Partition), nil)
	}
	r.links[from].Arena.Discard(old)
}

// copyBatch gives a produce a new slab for a shard. Small batches share slabs, unless shared is nil. The batch has
// been accepted, so it stays on the heap if the arena is full.
func (r *Reactor) copyBatch(request *mail.Request, to core.ShardID, shared packs) {
	batch, arena := batchOf(request), r.links[to].Arena
	var slab *core.Slab
	start := core.BatchRoomBytes
	if shared != nil && packable(batch) {
		slab, start = shared.allocate(arena, to, len(batch), packBytesMax*len(shared))
	} else {
		slab = arena.Get(start + len(batch))
	}
	if slab == nil {
		slab = core.HeapSlabs{}.Get(start + len(batch))
	}
	copy(slab.Bytes[start:], batch)
	request.Slab, request.Start = slab, uint32(start)
}

func batchOf(request *mail.Request) []byte { return request.Slab.Bytes[request.Start:][:request.Bytes] }
