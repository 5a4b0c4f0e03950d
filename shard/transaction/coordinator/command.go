package coordinator

import (
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file has the commands that change an ID.

// sdkIDBytesMax limits an SDK's transactional ID, which includes the name of its principal.
const sdkIDBytesMax = 1024

// validate checks what does not depend on the coordinator's state.
func (c *Coordinator) validate(q *mail.TransactionCommand) *proto.Error {
	if q.Op == mail.TransactionList {
		return nil
	}
	forSDK, bytesMax := proto.IsSDKTransactionalID(q.ID), core.TransactionalIDBytesMax
	if forSDK {
		bytesMax = sdkIDBytesMax
	}
	if problem := core.TransactionalIDProblem(q.ID, bytesMax); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	if byOperator := q.Op == mail.TransactionAbort || q.Op == mail.TransactionDescribe; !byOperator && forSDK != q.Native {
		return proto.CodeInvalidName.Errorf("transactional ID %s is not allowed: IDs that start with ~ are reserved for PulseMQ's SDKs",
			core.Quote(q.ID))
	}
	if want := proto.TransactionCoordinator(q.ID, core.TransactionsPartitions); want != uint32(c.partition.Number) {
		return proto.CodeInvalidRequest.Errorf("transactional ID %s belongs to partition %d of %s, not to partition %d",
			core.Quote(q.ID), want, core.TransactionsTopic, c.partition.Number)
	}
	limit := c.shard.Options.TransactionTimeoutMax
	if timeout := c.timeoutOf(q); q.Op == mail.TransactionInit && (timeout <= 0 || timeout > limit) {
		err := proto.CodeInvalidTimeout.Errorf("the transaction timeout is %d ms, but it must be from 1 to %d ms (transactions.timeout-max)",
			timeout.Milliseconds(), limit.Milliseconds())
		err.Limit = uint64(min(max(timeout, time.Millisecond), limit).Milliseconds())
		return err
	}
	return nil
}

func (c *Coordinator) timeoutOf(q *mail.TransactionCommand) time.Duration {
	if q.Native && q.Timeout == 0 {
		return min(core.TransactionTimeoutDefault, c.shard.Options.TransactionTimeoutMax)
	}
	return q.Timeout
}

// initialize gives the caller a new epoch, and fences whoever had the ID before.
func (c *Coordinator) initialize(k *call) {
	id, had := c.byName[k.ID], k.Producer
	switch {
	case id == nil && c.hasForgotten(had.ID) && !c.resumables.has(k.ID, had):
		k.respond(errForgotten(k.ID, had)) // a successor may have fenced it
		return
	case id == nil:
	case had != (core.Producer{}) && had == id.previous:
		// This is a retry, or the producer is recovering from a timeout.
		c.bind(&id.control, &k.Origin)
		k.succeed(id.producer)
		return
	case had != (core.Producer{}) && had != id.producer:
		k.respond(errFenced(id, had))
		return
	case id.open != nil && k.challenged(id):
		return
	}

	client := strings.ToValidUTF8(k.Client[:min(len(k.Client), clientBytesMax)], "")
	key, growth := c.counter, identityBytes+len(k.ID)+len(client)
	if id != nil {
		key, growth = id.key, len(client)-len(id.client)
	} else if err := c.admitOwner(k.Owner, idMemoryBytes(k.ID, client)); err != nil {
		k.Failed(err)
		return
	}
	if !c.makeRoom(growth, id) || id == nil && !c.makeRoomForID(k.ID, client) {
		if id == nil {
			c.shard.Ledger.Reject(0)
			k.Failed(errFull)
			return
		}
		client = id.client // fencing the previous producer must not fail for lack of space
	}
	c.write(appendName(c.shard.scratch, key, k.ID, client, c.timeoutOf(k.TransactionCommand)))
	id = c.byKey[key]

	s := id.status
	switch {
	case id.open != nil:
		s = c.conclude(id, abortedByInit, true)
		s.last.next = core.Producer{} // the fenced producer must not learn the new epoch
	case s.producer.ID == 0:
		s.producer = core.Producer{ID: c.allocate()}
	default:
		c.bump(&s)
	}
	s.previous = had
	c.store(id, s)
	c.bind(&id.control, &k.Origin)
	c.rebind(&id.offsets, connection{})
	id.offsets.free = true
	k.succeed(id.producer)
}

// holder returns the ID if p is its current producer.
func (c *Coordinator) holder(name string, p core.Producer) (*identity, *proto.Error) {
	id := c.byName[name]
	if id == nil || id.producer != p || p.ID == 0 {
		return nil, errNotHolder(name, id, p)
	}
	return id, nil
}

// add opens a transaction in an explicit epoch, and allows it to write to some partitions.
func (c *Coordinator) add(k *call) {
	id, err := c.holder(k.ID, k.Producer)
	if err != nil {
		k.respond(err)
		return
	}
	if k.challenged(id) {
		return
	}
	var added map[core.PartitionID]struct{}
	growth := transactionBytes
	if id.open != nil {
		added, growth = id.open.added, 0
	}
	fresh := 0
	for _, partition := range k.Partitions {
		if _, ok := added[partition]; !ok {
			fresh++
		}
	}
	if len(added)+fresh > core.IntentsPerTransactionMax {
		k.respond(mail.JoinTooLarge.Err())
		return
	}
	if err := c.reserve(id, fresh); err != nil {
		k.Failed(err)
		return
	}
	if !c.makeRoom(growth+fresh*addEntryBytes, id) {
		k.Failed(errFull)
		return
	}
	if id.open == nil || !id.explicit {
		s := id.status
		s.explicit = true
		c.begin(id)
		c.store(id, s)
	}
	for _, partition := range k.Partitions {
		if _, ok := id.open.added[partition]; !ok {
			c.write(appendAdd(c.shard.scratch, id.key, partition))
		}
	}
	if k.awaited = id.markersAhead(k.Partitions); k.awaited != nil {
		k.park(id)
		return
	}
	k.respond(nil)
}

// markersAhead returns the markers that some partitions must commit before the current epoch writes
// to them again, or nil. Until then, a new batch would become part of the earlier transaction's run.
func (id *identity) markersAhead(partitions []core.PartitionID) (ahead map[awaitedMarker]struct{}) {
	for _, t := range id.unfinished {
		if t.producer != id.producer {
			continue
		}
		for _, partition := range partitions {
			if t.markers[partition] == 0 {
				continue
			}
			if ahead == nil {
				ahead = make(map[awaitedMarker]struct{})
			}
			ahead[awaitedMarker{t, partition}] = struct{}{}
		}
	}
	return ahead
}

// end commits or aborts a transaction for its producer, or repeats the outcome.
func (c *Coordinator) end(k *call) {
	id, p := c.byName[k.ID], k.Producer
	if id == nil || !id.recognizes(p.ID) {
		switch {
		case !k.Commit || k.Native || !c.hasForgotten(p.ID):
			k.respond(k.errStale(id))
		case c.forgottenCommits.has(p) || c.resumables.find(k.ID).committed == p:
			k.succeed(p)
		default:
			k.respond(errForgotten(k.ID, p))
		}
		return
	}
	current, keepsEpoch := id.producer == p, id.explicit && !k.NewEpoch
	if current && keepsEpoch && k.challenged(id) {
		return
	}
	switch last := &id.last; {
	case current && id.open != nil && len(id.unfinished) >= core.UnfinishedTransactionsMax:
		k.park(id)
	case current && k.Commit && c.lostPartition(id.open):
		c.store(id, c.conclude(id, abortedByOperator, !keepsEpoch))
		k.respond(errTopicDeleted)
	case current && (id.open != nil || k.NewEpoch):
		how := abortedByClient
		if k.commits = k.Commit; k.Commit {
			how = committed
		}
		c.store(id, c.conclude(id, how, !keepsEpoch))
		k.succeed(id.producer)
	case last.of == p && (last.ending == committed) == k.Commit && last.next != (core.Producer{}):
		k.succeed(last.next)
	case last.of == p && last.ending == committed:
		k.respond(proto.CodeInvalidTransactionState.Errorf("the transaction cannot be aborted, because it is already committed"))
	case last.of == p || !current:
		k.respond(k.errStale(id))
	case k.Commit:
		k.respond(errNoTransaction(id))
	default:
		k.succeed(p)
	}
}

// lostPartition reports whether a transaction, which may be nil, has work in a deleted topic.
func (c *Coordinator) lostPartition(t *transaction) bool {
	return t != nil && slices.ContainsFunc(t.intents, func(i intent) bool { return c.shard.deleted(i.partition) })
}

// abortForOperator aborts a transaction exactly as its timeout would.
func (c *Coordinator) abortForOperator(k *call) {
	id, p := c.byName[k.ID], k.Producer
	switch {
	case id == nil:
		k.respond(errUnknownID(k.ID))
	case id.open != nil && (p == id.producer || p == core.Producer{}):
		c.abort(id, abortedByOperator)
		k.respond(nil)
	case id.last.ending == abortedByOperator && id.last.of == p: // a retry
		k.respond(nil)
	case id.open != nil:
		k.respond(proto.CodeInvalidTransactionState.Errorf("that transaction has already ended, and transactional ID %s has started another: describe it again",
			core.Quote(id.name)))
	default:
		k.respond(errNoTransaction(id))
	}
}
