package native

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// lendBytesMax is the most credit lent to one shard at a time. It limits how far a shard can read
// ahead of the client's credit.
const lendBytesMax = core.ResponseChunkBytesMax

// byteCredit is the flow control credit of a SUBSCRIBE subscription: the number of bytes that the
// client allows the broker to push.
//
// The same credit is lent to every shard. If it were split, an idle shard would hold credit that a
// busy one needs, and a small credit would stall delivery. Together, the shards can therefore push
// more than the credit. The excess waits in the held queue, so the client never gets more than the
// protocol allows, which is the credit plus at most one batch.
//
// Invariants: the held queue is empty or bytes <= 0. For each shard, the queue contains at most the
// credit lent to that shard plus one batch.
type byteCredit struct {
	sub    *subscription
	bytes  int64
	lent   []int64 // unused credit by shard; negative if overdrawn
	parked core.ElasticQueue[parkedPush]
}

// parkedPush waits for credit.
type parkedPush struct {
	response mail.Response
	shard    core.ShardID
	at       subscribedPartition
	since    int64 // Reactor.Uptime
}

func newByteCredit(sub *subscription) credit {
	return &byteCredit{sub: sub, lent: make([]int64, len(sub.perShard))}
}

// add adds credit from the client. The sum saturates.
func (c *byteCredit) add(bytes uint64) {
	more := int64(min(bytes, math.MaxInt64))
	if c.bytes > 0 && more > math.MaxInt64-c.bytes {
		c.bytes = math.MaxInt64
	} else {
		c.bytes += more
	}
	c.deliverParked()
	c.lend()
}

// deliverParked sends the waiting pushes that the credit allows.
func (c *byteCredit) deliverParked() {
	for c.parked.Len() > 0 && (c.bytes > 0 || c.parked.Front().response.Batches == nil) {
		push := c.parked.Pop()
		c.deliver(push.shard, &push.response, &push.at)
	}
}

func (c *byteCredit) lend() {
	for shard := range c.lent {
		c.lendTo(core.ShardID(shard))
	}
}

// lendTo tops up a shard's credit once it has used half of its loan.
func (c *byteCredit) lendTo(shard core.ShardID) {
	if c.bytes <= 0 || c.sub.perShard[shard] == 0 || !c.sub.canPush() {
		return
	}
	piece := min(c.bytes, lendBytesMax)
	if rate := c.sub.session.conn.FetchQuota(); rate != 0 {
		piece = int64(min(uint64(piece), rate)) // like a fetch, at most a second's quota
	}
	if c.lent[shard] > piece/2 {
		return
	}
	more := min(piece-c.lent[shard], math.MaxUint32) // lent is below 0 after an overdraft
	c.lent[shard] += more
	c.sub.submit(shard, mail.Request{Kind: mail.RequestCredit, Bytes: uint32(more)})
}

// handleResponse handles a push from a shard.
func (c *byteCredit) handleResponse(shard core.ShardID, a *mail.Response, at *subscribedPartition) {
	bytes := int64(0)
	if a.Batches != nil {
		bytes = int64(a.Batches.Bytes)
	}
	c.lent[shard] -= bytes
	if at == nil { // pushed before the partition was removed, or moved
		c.sub.session.reactor.Return(shard, a.Batches)
		c.lendTo(shard)
		return
	}
	if a.Err != nil {
		c.sub.drop(a.Partition, at, a.Err)
	} else {
		c.sub.session.readResumed(at.topic)
	}
	if c.parked.Len() > 0 || c.bytes <= 0 && bytes > 0 {
		c.parked.Push(parkedPush{*a, shard, *at, c.sub.session.reactor.Uptime()})
		return
	}
	c.deliver(shard, a, at)
	c.lendTo(shard)
}

// deliver sends a push.
func (c *byteCredit) deliver(shard core.ShardID, a *mail.Response, at *subscribedPartition) {
	if a.Batches != nil {
		c.bytes -= int64(a.Batches.Bytes)
	}
	m := &c.sub.session.reactor.encode.deliverPush
	*m = proto.DeliverPush{
		TopicID:        at.topic,
		Partition:      at.number,
		Cookie:         at.cookie,
		LeaderEpoch:    int32(a.LeaderEpoch),
		HighWatermark:  int64(a.HighWatermark),
		LogStartOffset: int64(a.LogStartOffset),
		Error:          a.Err,
	}
	c.sub.send(m, shard, a.Batches)
}

// removed is called when the client removes a partition. It drops the partition's pushes that are
// waiting for credit.
func (c *byteCredit) removed(id core.PartitionID) {
	for range c.parked.Len() {
		if push := c.parked.Pop(); push.response.Partition == id {
			c.sub.session.reactor.Return(push.shard, push.response.Batches)
		} else {
			c.parked.Push(push)
		}
	}
}

// idle is called when a shard has no partitions left in the subscription. It ends the subscription
// on that shard, so that the shard's unused credit is not lent a second time.
func (c *byteCredit) idle(shard core.ShardID) {
	c.lent[shard] = 0
	c.sub.unsubscribe(shard, 0)
}

func (c *byteCredit) drop() {
	for c.parked.Len() > 0 {
		push := c.parked.Pop()
		c.sub.session.reactor.Return(push.shard, push.response.Batches)
	}
}

func (c *byteCredit) trim() {
	c.returnParked()
	c.parked.Trim()
}

var errPushDropped = &proto.Error{Code: proto.CodeOverloaded, WaitMs: 1000,
	Text: "the subscription has no credit, and other consumers need the memory of its waiting messages; add the partition again"}

// returnParked drops the pushes that have waited too long for credit while their shard is short of memory. It
// ends their partitions with a retriable error, so the client adds them again after the last push that it got.
func (c *byteCredit) returnParked() {
	for i := 0; i < c.parked.Len(); {
		push := *c.parked.At(i)
		id := push.response.Partition
		at := c.sub.partitions[id]
		if at != nil {
			push.at.shard = at.shard // the partition may have moved since
		}
		if at == nil || *at != push.at || !c.sub.session.reactor.MustReturn(push.shard, push.since) {
			i++
			continue
		}
		c.sub.remove(id, at) // which takes this push, and the partition's later ones, out of the queue
		c.sub.session.reactor.Stats.Fail(errPushDropped.Code)
		c.deliver(push.shard, &mail.Response{LeaderEpoch: -1, Err: errPushDropped}, at)
	}
	c.deliverParked()
}
