package group

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// offsetWrite is the offsetsProcedure that commits, resets or deletes offsets for a Kafka client.
type offsetWrite struct {
	offsetsCall
	epoch      int64
	byOutsider bool // the client is not a member of the group
}

// writeOffsets starts an offsetWrite for a request that has passed the group's checks.
func (e *groupState) writeOffsets(r *mail.Request, b *mail.GroupOffsets) {
	w := &offsetWrite{epoch: e.commitEpoch(), byOutsider: b.Op != mail.OffsetsCommit || len(e.Members) == 0}
	w.offsetsCall = e.newCall(w, r, b)
	e.coordinator.onceStored(r, e, w.advance)
}

func (w *offsetWrite) kindOf(o *mail.GroupOffset) progress.ChangeKind {
	switch {
	case w.state.Kind == Queue:
		return progress.QueueReset
	case w.byOutsider && o.LastEpoch < 0: // an admin client sends no epoch, but a consumer outside any group does
		return progress.OffsetReset
	}
	return progress.MemberCommit
}

func (w *offsetWrite) visit(o *mail.GroupOffset) {
	p := partitionOf(o)
	switch deferred := w.index().deferred(p); {
	case w.shard.offline(p):
		if !w.substitute(o) {
			o.Code = proto.CodePartitionUnavailable
		}
	case deferred != nil && !deferred.reachable && w.substitute(o):
	default: // the write replaces any deferred commit
		w.write(o, w.epoch, progress.OffsetChange{Kind: w.kindOf(o), Offset: o.Offset, LastEpoch: o.LastEpoch, Metadata: o.Metadata})
	}
}

// substitute defers a commit: the index stores it until the partition is back.
func (w *offsetWrite) substitute(o *mail.GroupOffset) bool {
	x, id := w.index(), partitionOf(o).ID
	if n := x.entry(id); w.body.Op != mail.OffsetsCommit || !x.on() || n != nil && n.epoch >= w.epoch || w.state.fenceEpoch > w.epoch {
		return false
	}
	deferred := entryFor(o, entryDeferred, w.epoch)
	deferred.reset = w.kindOf(o) == progress.OffsetReset
	if !x.put(id, deferred) {
		return false
	}
	x.scheduleRefresh(refreshRetryDelay)
	o.Code = proto.CodeNone
	return true
}

func (w *offsetWrite) end() { w.onceIndexed(w.respond) }
