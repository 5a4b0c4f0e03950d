package pulsemq

import (
	"context"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// This file commits a GroupConsumer's offsets in transactions. Once a transaction has acknowledged a
// record, the consumer doesn't commit that partition itself until the transaction has ended.

// groupAcks is the state of the transactions that acknowledge a partition's records. The consumer's
// lock guards it, and its zero value means that there were none.
type groupAcks struct {
	open  *txOffset // of the open transaction, or nil
	held  openSet   // the records that it has acked
	acked int64     // the offset that the last committed transaction stored

	// rewind is set if a transaction did not commit. The next poll returns to the first open record. Until then,
	// only another transaction or CommitRecord can finish it.
	rewind bool
	// unknown is the offset that this transaction may have committed, which only the broker can tell.
	// It is 0 if the outcome is known.
	unknown int64
}

// txOffset is an offset that a transaction commits.
type txOffset struct {
	commit
	consumer *GroupConsumer
	part     *groupPart
	tx       *Tx

	unfinished error // set if a seek or a rewind has discarded an open record before the offset
}

// ackIn makes a transaction commit the offset after a record.
func (g *GroupConsumer) ackIn(tx *Tx, r *Record) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.alive()
	if !slices.Contains(tx.consumers, g) {
		tx.consumers = append(tx.consumers, g)
	}
	if g.client != tx.client {
		return errOtherClient
	}
	key := partKey{r.Topic, r.Partition}
	p := g.owned[key]
	if p == nil {
		return ErrStaleEpoch.Errorf("cannot acknowledge offset %d of topic %q partition %d: the consumer does not own the partition",
			r.Offset, r.Topic, r.Partition)
	}
	reject := func(why string) error {
		return ErrInvalidTransactionState.Errorf("cannot acknowledge offset %d of topic %q partition %d: %s",
			r.Offset, r.Topic, r.Partition, why)
	}
	o := p.acks.open
	open, isOpen := p.open.find(r.Offset)
	_, isHeld := p.acks.held.find(r.Offset)
	switch {
	case o != nil && o.tx != tx:
		g.needRewind(p)
		return reject("another transaction is open on this partition; process its records in order")
	case isHeld:
		return nil
	case r.Offset < max(p.began, p.acks.acked):
		return reject("the consumer has already committed or skipped it")
	case r.Offset >= p.read.offset:
		return reject("the consumer has not delivered it, or has moved back and will deliver it again")
	case !isOpen:
		return reject("it was already finished by an ack or by its handler, so an abort could not redeliver it")
	case p.acks.unknown > 0:
		return reject("the outcome of an earlier transaction is unknown; poll again")
	case p.acks.rewind && p.open.hasBelow(r.Offset):
		return reject("the transaction for an earlier record was aborted; poll again")
	case o == nil:
		o = &txOffset{commit: commit{key: key, owner: p.owner}, consumer: g, part: p, tx: tx}
		p.acks.open, tx.offsets = o, append(tx.offsets, o)
	}
	p.open.remove(open.base, open.next)
	p.acks.held.add(open)
	if r.Offset >= o.offset {
		o.offset, o.epoch = r.Offset+1, r.LeaderEpoch
	}
	return nil
}

// needRewind gives a partition's open records back at the next poll. The caller must hold the lock.
func (g *GroupConsumer) needRewind(p *groupPart) {
	p.acks.rewind, g.rewinding = true, true
	g.atHand.moved.fire()
	g.event()
}

// rewindUnprocessed makes the next poll rewind every partition that has open records. An
// aborted transaction's function may have failed before it acknowledged them. A partition with an
// open transaction is left to that transaction.
func (g *GroupConsumer) rewindUnprocessed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.owned {
		if p.acks.open == nil && p.isBusy() {
			g.needRewind(p)
		}
	}
}

// seal fails if the offset would pass an open record. Otherwise it moves the offset past any finished records and gaps
// that follow.
func (o *txOffset) seal(ctx context.Context) error {
	g, p := o.consumer, o.part
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.awaitEarlierCalls(ctx, p, o.offset); err != nil {
		return err
	}
	switch at := p.firstOpen(); {
	case o.unfinished != nil, p.acks.open != o:
		return o.unfinished
	case p.open.hasBelow(o.offset):
		return errSkippedByTransaction(p)
	case at.offset > o.offset && !p.collected.hasFrom(o.offset):
		o.offset, o.epoch = at.offset, at.epoch
	}
	return nil
}

// errSkippedByTransaction is the error for a partition's first open record, which a transaction would skip.
func errSkippedByTransaction(p *groupPart) error {
	return errUnacked(p.key, p.open.first(), "before a transaction that acks a later message", adviceTransaction)
}

// stage writes the offset. It takes effect when the transaction commits.
func (o *txOffset) stage(ctx context.Context, c *Client, ref *proto.TransactionRef) error {
	err := c.txWrite(ctx, o.key, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.CommitOffsetResponse](ctx, live, &proto.CommitOffsetRequest{
			Group: o.consumer.group, Transaction: ref,
			Items: []proto.CommitOffsetItem{{TopicID: t.ID, Partition: o.key.number, OwnerEpoch: o.owner,
				Offset: o.offset, LastEpoch: o.epoch}}})
		if err != nil {
			return err
		}
		if len(response.Items) != 1 {
			return ErrInternal.Errorf("the broker returned %d results for 1 commit", len(response.Items))
		}
		return response.Items[0].Error.Err()
	})
	if err != nil {
		o.consumer.onRejected(committed{commit: o.commit, err: err})
	}
	return err
}

// transactionEnded records the transaction's outcome in the consumer.
func (o *txOffset) transactionEnded(committed, unknown bool) {
	g, p := o.consumer, o.part
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.alive()
	g.atHand.moved.fire()
	if p.acks.open != o {
		return // the application has called Seek
	}
	p.acks.open = nil
	if !committed {
		if unknown {
			p.acks.unknown = o.offset
		}
		for _, r := range p.acks.held.ranges {
			p.open.add(r)
		}
		p.acks.held.clear()
		g.needRewind(p)
		return
	}
	p.acks.held.clear()
	p.acks.acked, p.committed = o.offset, max(p.committed, o.offset)
	p.finishBelow(handedOut{o.offset, o.epoch})
	p.advance()
	if p.acks.rewind {
		g.event()
	}
}

// rewind moves back the partitions whose transactions did not commit.
func (g *GroupConsumer) rewind(ctx context.Context) error {
	for {
		unknown, ok := g.rewindKnown()
		if !ok {
			return nil
		}
		if err := g.learnOutcome(ctx, unknown); err != nil {
			return err
		}
	}
}

// rewindKnown rewinds the partitions whose committed offset is known, and returns one of the others
// if there is any.
func (g *GroupConsumer) rewindKnown() (unknown taking, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.rewinding {
		return unknown, false
	}
	g.rewinding = false
	for key, p := range g.owned {
		switch {
		case !p.acks.rewind:
		case p.acks.open != nil, g.atHand.turns[key] != nil:
			g.rewinding = true
		case p.acks.unknown > 0:
			g.rewinding, unknown, ok = true, taking{key: key, owner: p.owner}, true
		default:
			at := p.firstOpen()
			if at.offset < p.acks.acked {
				at = handedOut{p.acks.acked, -1}
			}
			p.acks.rewind = false
			g.rewindTo(p, at)
			p.advance()
		}
	}
	return unknown, ok
}

// learnOutcome takes over the partition again. The broker responds with the committed offset once
// the transaction has ended.
func (g *GroupConsumer) learnOutcome(ctx context.Context, t taking) error {
	var found *proto.FetchOffsetsResult
	err := g.client.txWrite(ctx, t.key, func(live *conn.Conn, _ *cluster.Topic) error {
		response, err := g.own(ctx, live.Hello.NodeID, []taking{t})
		if err != nil {
			return err
		}
		if found = &response.Items[0]; found.Error.Code == ErrOffsetOutOfRange {
			return nil // reading reports it
		}
		return found.Error.Err()
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, ErrStaleEpoch):
		g.drop([]partKey{t.key}, t.owner)
		return nil
	case g.client.awaitsCredentials(err):
		sleep(ctx, groupRetry.Max)
		return g.news(ctx)
	case Retriable(err):
		return g.news(ctx) // try again, unless the consumer is closed
	case err != nil:
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.owned[t.key]; p != nil && p.owner == t.owner {
		// If the transaction did commit, skip its records, even one at which a loop has exited.
		p.acks.acked = max(p.acks.acked, min(found.Committed, p.acks.unknown))
		p.committed, p.acks.unknown = max(p.committed, found.Committed), 0
	}
	return nil
}

// rewind discards a partition's prefetched records and continues at an offset.
func (k *Consumer) rewind(key partKey, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.parts[key]; p != nil && !k.closed {
		p.start(p.id, offset, false)
	}
}

// errBlocked explains why a partition's offset cannot be committed outside a transaction.
func errBlocked(key partKey) error {
	return ErrInvalidTransactionState.Errorf("the offset of topic %q partition %d was not committed, because a transaction on its records is open or did not commit",
		key.topic, key.number)
}
