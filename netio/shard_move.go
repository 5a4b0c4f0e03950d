package netio

import (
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
	held     []mail.Request
	// endings ended connections or lease subscriptions on the old shard. The partition may have taken their leases along.
	endings []mail.Request
	surveys []heldSurvey
}

// heldSurvey is a request about all of a shard's partitions, which could miss the moving one.
type heldSurvey struct {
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
	switch {
	case request.Partition == p.partition:
		p.held = append(p.held, *request)
		return true
	case request.Kind == mail.RequestGroupOffsets, request.Kind == mail.RequestQueues:
		p.surveys = append(p.surveys, heldSurvey{shard, *request})
		return true
	case shard != p.shard:
	case request.Kind == mail.RequestDisconnect, request.Kind == mail.RequestUnlease && request.Partition == 0:
		p.endings = append(p.endings, *request)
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
		r.pause = pause{partition: a.Partition, shard: shard}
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
	for i := range p.held {
		if request := &p.held[i]; request.Kind == mail.RequestProduce {
			r.moveBatch(request, p.shard, to)
			r.send(to, request)
		} else if request.Kind != mail.RequestSubscribe || r.stillSubscribed(request) {
			r.send(to, request)
		}
	}
	for i := range p.endings {
		r.send(to, &p.endings[i])
	}
	for i := range p.surveys {
		r.send(p.surveys[i].shard, &p.surveys[i].request)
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

// moveBatch copies a batch that no shard has seen yet, because only one shard can release the slabs of an arena.
// The batch has been accepted, so it goes to the heap if the other arena is full.
func (r *Reactor) moveBatch(request *mail.Request, from, to core.ShardID) {
	if from == to {
		return
	}
	old, size := request.Slab, int(request.Start+request.Bytes)
	if request.Slab = r.links[to].Arena.Get(size); request.Slab == nil {
		request.Slab = core.HeapSlabs{}.Get(size)
	}
	copy(request.Slab.Bytes[request.Start:], old.Bytes[request.Start:size])
	r.links[from].Arena.Discard(old)
}
