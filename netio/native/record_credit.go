package native

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// recordCredit is the credit of LEASE, in records.
//
// It is lent to shards in parts (mail.Lease), never twice as that of SUBSCRIBE is: a lease that
// waits in a buffer for credit would run out, and count as a delivery. A shard that has records
// says so and gets an even part of what is not lent; when nothing is left, the others are asked
// for what they have not used.
//
// Invariant: what is lent to shards together is at most records.
type recordCredit struct {
	sub     *subscription
	records int64
	shards  []recordLoan
	turn    int // the shard that is lent to first
}

// recordLoan is what a shard has of the credit.
type recordLoan struct {
	lent int64 // credit that the shard has not used
	// it has said that it has records and no credit; so it does not again until it gets some
	wants    bool
	recalled bool // it has been asked for what it has not used
}

func newRecordCredit(sub *subscription) credit {
	return &recordCredit{sub: sub, shards: make([]recordLoan, len(sub.perShard))}
}

// add adds what the member allows; the sum saturates.
func (c *recordCredit) add(records uint64) {
	c.records = min(c.records+int64(records), math.MaxInt32)
}

// answer takes leased records, credit that comes back, or the wish for some.
func (c *recordCredit) answer(shard core.ShardID, a *mail.Answer, at *subscribed) {
	loan := &c.shards[shard]
	loan.wants = loan.wants || a.More
	if a.Kind == mail.AnswerLeaseCredit {
		core.Assert(int64(a.Records) <= loan.lent, "a shard must not return more credit than it was given")
		loan.lent -= int64(a.Records)
		loan.recalled = loan.recalled && !a.Recalled
	} else {
		c.deliver(shard, a, at)
	}
	c.lend()
}

// deliver sends a push. Records that are leased are the member's, also when it has
// taken the partition off meanwhile.
func (c *recordCredit) deliver(shard core.ShardID, a *mail.Answer, at *subscribed) {
	m := &c.sub.session.reactor.encode.leasedPush
	if a.Err != nil {
		if at == nil { // of an earlier time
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
	*m = proto.LeasedPush{} // the ranges go back with the batches
}

// unlent is the credit that no shard has.
func (c *recordCredit) unlent() int64 {
	free := c.records
	for i := range c.shards {
		free -= c.shards[i].lent
	}
	return free
}

// lend gives credit to the shards that want some.
func (c *recordCredit) lend() {
	if !c.sub.session.canPush() {
		return
	}
	free := c.unlent()
	without, wanting := int64(0), false
	for i := range c.shards {
		if c.sub.perShard[i] > 0 && c.shards[i].lent == 0 {
			without++
		}
		wanting = wanting || c.waits(i)
	}
	if !wanting {
		return
	}
	first := c.turn
	for n := range c.shards {
		i := (first + n) % len(c.shards)
		loan := &c.shards[i]
		if !c.waits(i) || free == 0 {
			continue
		}
		part := min((free+without-1)/without, math.MaxUint32)
		loan.wants, loan.lent = false, part
		free -= part
		without--
		c.turn = (i + 1) % len(c.shards) // else a backlog here would take every single credit
		c.sub.tell(core.ShardID(i),
			mail.Request{Kind: mail.RequestLeaseCredit, Records: uint32(part)})
	}
	for i := range c.shards {
		if c.waits(i) { // so nothing is left
			c.recallOthers(i)
			return
		}
	}
}

// waits says whether a shard has records to lease and no credit.
func (c *recordCredit) waits(shard int) bool {
	loan := &c.shards[shard]
	return loan.wants && c.sub.perShard[shard] > 0 && loan.lent == 0
}

// recallOthers asks the shards that do not need it for their credit.
func (c *recordCredit) recallOthers(wanting int) {
	for i := range c.shards {
		if i != wanting {
			c.idle(core.ShardID(i))
		}
	}
}

// idle asks a shard for the credit that it has not used.
func (c *recordCredit) idle(shard core.ShardID) {
	loan := &c.shards[shard]
	if loan.lent > 0 && !loan.recalled {
		loan.recalled = true
		c.sub.tell(shard, mail.Request{Kind: mail.RequestLeaseRecall})
	}
}

// removed leaves the member what it has leased of a partition.
func (c *recordCredit) removed(core.PartitionID) {}

// drop has nothing to give back: what is leased is sent at once.
func (c *recordCredit) drop() {}
