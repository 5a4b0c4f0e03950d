package intent

import (
	"crypto/sha256"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A reactor checks that a client may use the transactional ID in its request, but the log stores only
// the producer ID. A write with another user's producer ID must therefore never be stored: it would
// take that producer's sequence numbers, and a new leader would join it to that producer's transaction.
//
// A shard delays a producer's first writes until the coordinator has confirmed that the producer ID
// belongs to the transactional ID. That fact never changes, so the shard caches it. If a batch gets no
// memory for that wait, it is rejected, but its producer is still checked. The retry then doesn't have to wait,
// so a coordinator that is down doesn't stop the producers of the others.

const (
	// ownersMax is the size of each of the cache's two generations.
	ownersMax = 4096
	// uncheckedMax limits both the writes and the checks that wait for one coordinator. Further writes get OVERLOADED.
	uncheckedMax = 4096
)

var (
	errTooManyUnchecked = overloaded(uncheckedMax,
		"%d writes are already waiting for the transaction's coordinator to confirm their producers")
	errOwnerUnconfirmed = &proto.Error{Code: proto.CodeTimedOut,
		Text: "timed out before the transaction's coordinator had confirmed the producer; nothing was stored, so send it again"}
)

// owner is a producer ID with a hash of its transactional ID.
type owner struct {
	producer core.ProducerID
	name     [16]byte
}

func ownerOf(t *mail.Transaction) owner {
	sum := sha256.Sum256([]byte(t.ID))
	return owner{t.Producer.ID, [16]byte(sum[:16])}
}

// ownerCache holds the owners that were confirmed or used most recently.
type ownerCache struct{ recent, older map[owner]bool }

func (c *ownerCache) has(o owner) bool {
	if !c.recent[o] && c.older[o] {
		c.add(o)
	}
	return c.recent[o]
}

func (c *ownerCache) add(o owner) {
	if c.recent == nil || len(c.recent) == ownersMax {
		c.recent, c.older = map[owner]bool{}, c.recent
	}
	c.recent[o] = true
}

// ownerChecks are a shard's checks with one coordinator. It sends them one request at a time.
//
// Invariant: a check that has not ended is in byTransaction, and in either queued or sent.
type ownerChecks struct {
	rpc           port.RPC
	retry         port.Timer // after an error
	shard         *Shard
	byTransaction map[mail.Transaction]*ownerCheck
	queued, sent  []*ownerCheck
	writes        int
}

// ownerCheck holds a transaction's writes, in order, until its producer is confirmed.
type ownerCheck struct {
	mail.Transaction
	checks *ownerChecks
	writes []mail.Request
	timer  port.Timer
}

// AwaitOwner reports whether it has delayed or rejected a transaction's write. It passes a delayed
// write to Dispatch once the producer is confirmed.
func (m *Shard) AwaitOwner(r *mail.Request, t *mail.Transaction) bool {
	id := t.Producer.ID
	if !id.Transactional() || id.Coordinator() >= core.TransactionsPartitions ||
		r.Kind == mail.RequestProduce && r.Acks == uint8(proto.AcksNone) {
		return false // the write is invalid, and its partition says why
	}
	c := &m.coordinators[id.Coordinator()].owners
	check := c.byTransaction[*t]
	switch {
	case check == nil && m.owners.has(ownerOf(t)):
		return false
	case TransactionsTopic(m.Shard) == nil:
		m.RejectAndFree(r, errNoTransactionsTopic)
		return true
	case c.writes >= uncheckedMax || check == nil && len(c.byTransaction) >= uncheckedMax:
		m.RejectAndFree(r, errTooManyUnchecked)
		return true
	case check == nil:
		if c.byTransaction == nil {
			c.shard, c.byTransaction = m, map[mail.Transaction]*ownerCheck{}
		}
		check = &ownerCheck{Transaction: *t, checks: c}
		c.byTransaction[*t], c.queued, m.due = check, append(c.queued, check), true
		m.Wheel.Arm(&check.timer, check, m.Deadline(r))
	}
	if !m.unchecked.reserve(r, m.Options.MemoryBytes/uncheckedMemoryShare) {
		m.RejectAndFree(r, errUncheckedMemory)
		return true
	}
	check.writes = append(check.writes, *r)
	c.writes++
	return true
}

// sendOwnerChecks sends the queued checks. It ignores the limit on RPCs, because it needs only one
// for each coordinator.
func (m *Shard) sendOwnerChecks() {
	topic := TransactionsTopic(m.Shard)
	for i := 0; i < len(m.coordinators) && topic != nil; i++ {
		c := &m.coordinators[i].owners
		if len(c.queued) == 0 || len(c.sent) > 0 {
			continue
		}
		n := min(len(c.queued), joinsPerRequestMax)
		c.sent, c.queued = slices.Clone(c.queued[:n]), core.ShrinkSlice(slices.Delete(c.queued, 0, n))
		var body []byte
		for _, check := range c.sent {
			join := mail.OwnerCheck(&check.Transaction)
			body = join.Append(body)
		}
		m.SendRPC(&c.rpc, c, &mail.Message{Kind: mail.MessageJoinTransaction,
			Partition: topic.Partitions[i].ID, Body: body})
	}
}

// OnResponse dispatches or rejects the writes.
func (c *ownerChecks) OnResponse(response *mail.Message) {
	if response.Code != proto.CodeNone || len(response.Body) != len(c.sent) {
		c.shard.Wheel.Arm(&c.retry, c, c.shard.Now+int64(joinBackoff))
		return
	}
	sent := c.sent
	c.sent, c.shard.due = nil, c.shard.due || len(c.queued) > 0
	for i, check := range sent {
		if result := mail.JoinResult(response.Body[i]); result == mail.OwnerConfirmed {
			c.shard.owners.add(ownerOf(&check.Transaction))
			check.end(nil)
		} else {
			check.end(result.Err())
		}
	}
}

// Expire queues the checks of a failed request again.
func (c *ownerChecks) Expire() {
	c.queued = append(slices.DeleteFunc(c.sent, (*ownerCheck).ended), c.queued...)
	c.sent, c.shard.due = nil, true
}

func (k *ownerCheck) ended() bool { return k.checks.byTransaction[k.Transaction] != k }

// end dispatches the check's writes, or rejects them if there is an error.
func (k *ownerCheck) end(err *proto.Error) {
	c, writes := k.checks, k.writes
	if k.ended() {
		return
	}
	delete(c.byTransaction, k.Transaction)
	c.shard.Wheel.Disarm(&k.timer)
	c.writes, k.writes = c.writes-len(writes), nil
	for i := range writes {
		c.shard.unchecked.release(&writes[i])
		if err == nil {
			c.shard.Dispatch(&writes[i])
		} else {
			c.shard.RejectAndFree(&writes[i], err)
		}
	}
}

// Expire fails the writes when the first of them times out.
func (k *ownerCheck) Expire() {
	k.end(errOwnerUnconfirmed)
	k.checks.dropEnded()
}

// dropEnded forgets the checks that have ended.
func (c *ownerChecks) dropEnded() {
	if c.queued = slices.DeleteFunc(c.queued, (*ownerCheck).ended); len(c.byTransaction) == 0 {
		c.rpc.Cancel()
		c.shard.Wheel.Disarm(&c.retry)
		c.sent = nil
	}
}

// HasWaitingWrites reports whether any of a partition's requests are waiting for a coordinator or a transaction.
func (m *Shard) HasWaitingWrites(p *port.Partition) bool {
	if s, active := p.Transactions.(*State); active && s.waiters+len(s.unsynced)+s.unwritten.Len() > 0 {
		return true
	}
	forPartition := func(r mail.Request) bool { return r.Partition == p.ID }
	for i := range m.coordinators {
		c := &m.coordinators[i].owners
		if c.writes > 0 && slices.ContainsFunc(slices.Concat(c.sent, c.queued), func(check *ownerCheck) bool {
			return slices.ContainsFunc(check.writes, forPartition)
		}) {
			return true
		}
	}
	return false
}

// FailUnchecked rejects the delayed writes to a partition that has stopped serving.
func (m *Shard) FailUnchecked(partition core.PartitionID, why *proto.Error) {
	for i := range m.coordinators {
		c := &m.coordinators[i].owners
		if len(c.byTransaction) == 0 {
			continue
		}
		for _, check := range slices.Concat(c.sent, c.queued) {
			check.writes = slices.DeleteFunc(check.writes, func(r mail.Request) bool {
				if r.Partition == partition {
					c.writes--
					m.unchecked.release(&r)
					m.RejectAndFree(&r, why)
				}
				return r.Partition == partition
			})
			if len(check.writes) == 0 {
				check.end(why)
			}
		}
		c.dropEnded()
	}
}
