package group

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// offsetFetch is the offsetsProcedure that reads offsets for a Kafka client.
type offsetFetch struct {
	offsetsCall
	claims   claims
	unstable bool // a partition's wait for a stable offset has timed out
}

// fetchOffsets handles OffsetFetch.
func (c *Coordinator) fetchOffsets(r *mail.Request, name string, b *mail.GroupOffsets) {
	e, f := c.ByName[name], new(offsetFetch)
	switch {
	case e != nil:
		e.startIndexIfKafka()
		if f.claims = e.claimsOfFetch(b); f.claims != nil && e.mayEndClaims() {
			e.index.scheduleRefresh(refreshRetryDelay)
		}
	case c.mayLackGroups():
		// The coordinator may have lost the group with its log, for example in a restore from the bucket. The
		// partitions may still have its offsets. This state is not stored, because a fetch creates no group.
		e = &groupState{Group: &Group{Name: name}, coordinator: c}
	default:
		c.reply(r, nil, b, nil)
		return
	}
	f.offsetsCall = e.newCall(f, r, b)
	if f.claims == nil {
		f.begin()
	} else {
		c.onceStored(r, e, f.begin) // an epoch may be used only once it is durable
	}
}

func (f *offsetFetch) begin() {
	if f.body.Op == mail.OffsetsFetchAll {
		f.findOffsets(f.addFound)
	} else if f.body.Scan {
		f.findOffsets(func() {}) // visit skips the other partitions
	}
	f.advance()
}

func (f *offsetFetch) visit(o *mail.GroupOffset) {
	switch p := partitionOf(o); {
	case f.found != nil && !f.found[p.ID] && f.claims[p.ID] == 0:
		o.Offset, o.LastEpoch = -1, -1
	case f.isCurrent(p):
		f.ask(o)
	case f.substitute(o):
	case f.body.Op == mail.OffsetsFetch && f.body.Stable:
		o.Code = proto.CodeTransactionBusy // the one error that such clients retry for a single partition
	default:
		o.Code = proto.CodePartitionUnavailable
	}
}

func (f *offsetFetch) ask(o *mail.GroupOffset) {
	switch epoch := f.claims[partitionOf(o).ID]; {
	case f.unstable: // the client will ask again, so do not add more waits
		o.Code = f.unstableCode()
	case f.body.Stable:
		f.readStable(o, epoch)
	case epoch != 0:
		f.claim(o, epoch)
	default:
		f.read(o)
	}
}

// unstableCode is the error for an offset that waits for a transaction. Only a client that has asked for stable
// offsets retries TRANSACTION_BUSY.
func (f *offsetFetch) unstableCode() proto.Code {
	if f.body.Stable {
		return proto.CodeTransactionBusy
	}
	return proto.CodePartitionUnavailable
}

// substitute returns the index's copy of the offset, if that is reliable.
func (f *offsetFetch) substitute(o *mail.GroupOffset) bool {
	x, p := f.index(), partitionOf(o)
	switch n := x.entry(p.ID); {
	case f.claims[p.ID] != 0:
		return false
	case n == nil && (x.complete() || f.state.neverUsed(o.Topic)):
		o.Offset, o.LastEpoch = -1, -1
	case n == nil || n.state == entryListed || n.state == entryStaged || n.uncertain || n.outdated(p):
		return false
	default:
		o.Offset, o.LastEpoch, o.Metadata = n.offset, n.lastEpoch, n.metadata
	}
	o.Code = proto.CodeNone
	return true
}

func (f *offsetFetch) onResponse(q *offsetRPC, _ *mail.Message) {
	if q.updateIndex(); q.offset.Code == proto.CodeTransactionBusy {
		f.unstable, q.offset.Code = true, f.unstableCode()
	}
}

func (f *offsetFetch) end() { f.onceIndexed(f.respond) }
