package group

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// offsetFetch is the offsetsProcedure that reads offsets for a Kafka client.
type offsetFetch struct {
	offsetsCall
	claimEpochs []int64 // for each of body.Offsets; nil unless the fetch claims partitions
	unstable    bool    // a partition's wait for a stable offset has timed out
}

// fetchOffsets handles OffsetFetch.
func (c *Coordinator) fetchOffsets(r *mail.Request, name string, b *mail.GroupOffsets) {
	e, f := c.ByName[name], new(offsetFetch)
	switch {
	case e != nil:
		e.startIndexIfKafka()
		f.claimEpochs = e.claimEpochs(b)
	case c.epochFloor >= epochsPerEra:
		// The coordinator may have lost the group with its log, for example in a restore from the bucket. The
		// partitions may still have its offsets. This state is not stored, because a fetch creates no group.
		e = &groupState{Group: &Group{Name: name}, coordinator: c}
	default:
		c.reply(r, nil, b, nil)
		return
	}
	f.offsetsCall = e.newCall(f, r, b)
	if f.claimEpochs == nil {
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
	case f.found != nil && !f.found[p.ID]:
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
	switch {
	case f.unstable: // the client will ask again, so do not add more waits
		o.Code = proto.CodeTransactionBusy
	case f.claimEpochs != nil:
		f.readStable(o, f.claimEpochs[f.next])
	case f.body.Stable:
		f.readStable(o, 0)
	default:
		f.read(o)
	}
}

// substitute returns the index's copy of the offset, if that is reliable.
func (f *offsetFetch) substitute(o *mail.GroupOffset) bool {
	x, p := f.index(), partitionOf(o)
	switch n := x.entry(p.ID); {
	case f.claimEpochs != nil:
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
	f.unstable = f.unstable || q.offset.Code == proto.CodeTransactionBusy
	q.updateIndex()
}

func (f *offsetFetch) end() { f.onceIndexed(f.respond) }
