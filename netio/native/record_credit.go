package native

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// recordCredit is the credit of LEASE, in records.
//
// It is divided among the shards (mail.Lease). Unlike SUBSCRIBE credit, it is never lent twice,
// because a lease waiting in a buffer for credit could expire and count as a delivery. A shard
// signals when it has records, and gets an equal share of the unlent credit. When none is left,
// unused credit is recalled from the other shards.
//
// Invariant: the total lent to shards is at most records.
type recordCredit struct {
	sub     *subscription
	records int64
	shards  []recordLoan
	turn    int // the next shard in round-robin order
}

// recordLoan is one shard's share of the credit.
type recordLoan struct {
	lent int64 // credit that the shard has not used
	// wants is set when the shard has reported that it has records to lease but no credit. The
	// shard does not repeat that report until it gets credit.
	wants    bool
	recalled bool // a recall of unused credit is in flight
}

func newRecordCredit(sub *subscription) credit {
	return &recordCredit{sub: sub, shards: make([]recordLoan, len(sub.perShard))}
}

// add adds credit from the member. The sum saturates.
func (c *recordCredit) add(records uint64) {
	c.records = min(c.records+int64(records), math.MaxInt32)
}

// handleResponse handles leased records, returned credit, or a request for credit.
func (c *recordCredit) handleResponse(shard core.ShardID, a *mail.Response, at *subscribedPartition) {
	loan := &c.shards[shard]
	loan.wants = loan.wants || a.More
	if a.Kind == mail.ResponseLeaseCredit {
		core.Assert(int64(a.Records) <= loan.lent, "a shard must not return more credit than it was given")
		loan.lent -= int64(a.Records)
		loan.recalled = loan.recalled && !a.Recalled
	} else {
		c.deliver(shard, a, at)
	}
	c.lend()
}

// deliver sends a push. Leased records go to the member even if it has since removed the partition.
func (c *recordCredit) deliver(shard core.ShardID, a *mail.Response, at *subscribedPartition) {
	m := &c.sub.session.reactor.encode.leasedPush
	if a.Err != nil {
		if at == nil { // stale error from before the partition was removed
			return
		}
		c.sub.drop(a.Partition, at, a.Err)
		*m = proto.LeasedPush{TopicID: at.topic, Partition: at.number, Error: a.Err}
	} else {
		leased := a.Body.(*mail.Leased)
		core.Assert(int64(leased.Records) <= c.shards[shard].lent,
			"a shard must not lease more records than it has credit for")
		c.shards[shard].lent -= int64(leased.Records)
		c.records -= int64(leased.Records)
		*m = proto.LeasedPush{TopicID: leased.Topic, Partition: uint32(leased.Number),
			TimeoutMs: leased.TimeoutMillis, Leases: leased.Ranges}
	}
	m.LeaderEpoch = int32(a.LeaderEpoch)
	c.sub.send(m, shard, a.Batches)
	*m = proto.LeasedPush{} // the ranges are released with the batches
}

// unlent returns the credit that is not lent to any shard.
func (c *recordCredit) unlent() int64 {
	free := c.records
	for i := range c.shards {
		free -= c.shards[i].lent
	}
	return free
}

// lend gives credit to the shards that want some.
func (c *recordCredit) lend() {
	if !c.sub.canPush() {
		return
	}
	free := c.unlent()
	without, wanting := int64(0), false
	for i := range c.shards {
		if c.sub.perShard[i] > 0 && c.shards[i].lent == 0 {
			without++
		}
		wanting = wanting || c.needsCredit(i)
	}
	if !wanting {
		return
	}
	first := c.turn
	for n := range c.shards {
		i := (first + n) % len(c.shards)
		loan := &c.shards[i]
		if !c.needsCredit(i) || free == 0 {
			continue
		}
		part := min((free+without-1)/without, math.MaxUint32)
		loan.wants, loan.lent = false, part
		free -= part
		without--
		c.turn = (i + 1) % len(c.shards) // or one busy shard would take all the credit
		c.sub.submit(core.ShardID(i),
			mail.Request{Kind: mail.RequestLeaseCredit, Records: uint32(part)})
	}
	for i := range c.shards {
		if c.needsCredit(i) { // no credit is left, so recall it from the shards that have some
			for shard := range c.shards {
				c.idle(core.ShardID(shard))
			}
			return
		}
	}
}

// needsCredit reports whether a shard has records to lease but no credit.
func (c *recordCredit) needsCredit(shard int) bool {
	loan := &c.shards[shard]
	return loan.wants && c.sub.perShard[shard] > 0 && loan.lent == 0
}

// idle is called when a shard should no longer hold credit. It recalls the shard's unused credit.
func (c *recordCredit) idle(shard core.ShardID) {
	loan := &c.shards[shard]
	if loan.lent > 0 && !loan.recalled {
		loan.recalled = true
		c.sub.submit(shard, mail.Request{Kind: mail.RequestLeaseRecall})
	}
}

// removed is called when the member removes a partition. It does nothing, because the member keeps
// its leases in that partition.
func (c *recordCredit) removed(core.PartitionID) {}

// drop has nothing to release, because leased records are sent immediately.
func (c *recordCredit) drop() {}

// trim has nothing to free, because the credit has a fixed size.
func (c *recordCredit) trim() {}
