package progress

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// FindOffsets responds with a summary of a group's commits to this shard's partitions. The
// response has the code TRANSACTION_BUSY if the group has intents, and that of ErrDeadLettering if it has
// jobs that are being dead-lettered.
func (m *Shard) FindOffsets(r *mail.Message) {
	query, accepted := m.AcceptQuery(r)
	if !accepted {
		return
	}
	var response mail.Message
	response.SetOwnerEpoch(-1)
	for _, cs := range m.logs {
		s, ok := cs.Table.Get(r.Group)
		if !ok || cs.Retired {
			continue
		}
		response.SetOwnerEpoch(max(response.OwnerEpoch(), s.Owner, cs.Table.StartEpoch(r.Group)))
		if s.Offset != -1 {
			response.Time = Later(m.Shard, response.Time, s.Time)
		}
		if cs.hasIntents(r.Group) { // they count as a commit that was made just now
			response.Time, response.Code = Later(m.Shard, response.Time, m.StampMillis()), proto.CodeTransactionBusy
		}
		if cs.needsProgress(r.Group, s.Offset) || cs.keepsOffset(s.Offset) && s.Offset < int64(cs.HighWatermark()) {
			response.Records++
		}
		if cs.deadLettering(r.Group) {
			response.Code = ErrDeadLettering.Code
		}
	}
	m.RespondToQuery(query, response)
}

// needsProgress reports whether a queue group's state must be kept. Without that state, finished
// jobs could run again, or retention could delete jobs that are unfinished or not yet produced.
func (cs *Log) needsProgress(group string, committed int64) bool {
	reached := committed
	for _, w := range cs.Table.Windows(group) {
		if len(w.Spans) > 0 {
			return true
		}
		reached = max(reached, w.High())
	}
	return reached > int64(cs.Replica.LogStartOffset()) ||
		cs.Table.Window(group) != nil && cs.Topic.Config.KeepsUnfinished()
}

// offsetDeletion is a shard's part: the entries that delete a group's offsets from its partitions.
type offsetDeletion struct {
	shard       *Shard
	outstanding int
	lost        bool // an entry did not reach the disk

	query port.ShardQuery // zero if no response is expected
	claim claim           // the group, and the highest owner epoch whose state is deleted
}

// DeleteOffsets deletes a group's offsets from this shard's partitions.
func (m *Shard) DeleteOffsets(r *mail.Message) {
	if slices.ContainsFunc(m.deletions, func(d *offsetDeletion) bool { return d.query.Caller == port.CallerOf(r) }) {
		return // a retry; the response follows when the deletion is durable
	}
	query, accepted := m.AcceptQuery(r)
	if !accepted {
		return
	}
	d := &offsetDeletion{shard: m, query: query, claim: claim{group: r.Group, epoch: r.OwnerEpoch()}}
	m.deletions = append(m.deletions, d)
	d.begin()
}

// begin writes the deletion entries, skipping partitions owned at a higher epoch.
func (d *offsetDeletion) begin() {
	d.outstanding = 1
	for _, cs := range d.shard.logs {
		d.deleteIn(cs)
	}
	d.done()
}

// deleteIn deletes a group's state in one partition, once that loses nothing.
func (d *offsetDeletion) deleteIn(cs *Log) {
	of := &d.claim
	if _, ok := cs.Table.Get(of.group); !ok || cs.Retired || cs.hasNewerOwner(of.group, of.epoch) {
		return
	}
	if d.outstanding++; !cs.mustDelayChange(of.group) {
		cs.Write(&Write{Entry: offsetstate.Entry{Kind: offsetstate.Delete, Group: of.group}, Waiter: d})
		return
	}
	cs.delayChange(of.group, nil, func(err *proto.Error) {
		if err != nil {
			d.Failed(nil, err)
			return
		}
		d.deleteIn(cs)
		d.done()
	})
}

// Written marks one partition as done.
func (d *offsetDeletion) Written(*Write, offsetstate.Outcome) { d.done() }

// Failed also marks one partition as done. Either the partition was deleted or the entry was lost.
func (d *offsetDeletion) Failed(_ *Write, err *proto.Error) {
	temporary := err == errIntentsOpen || err == ErrDeadLettering || err == mail.ErrMoved
	if temporary && d.query.RequestID == 0 { // no coordinator will ask again
		d.shard.claims.Push(d.claim)
	}
	d.lost = d.lost || err.Code != proto.CodeUnknownTopic
	d.done()
}

// done marks one partition as done, and responds to the coordinator after the last. If any entry
// was lost, it does not respond, and the coordinator retries.
func (d *offsetDeletion) done() {
	if d.outstanding--; d.outstanding > 0 || d.query.RequestID == 0 {
		return
	}
	m := d.shard
	m.deletions = slices.DeleteFunc(m.deletions, func(o *offsetDeletion) bool { return o == d })
	if !d.lost {
		m.RespondToQuery(d.query, mail.Message{})
	}
}

// Later returns the later of two wall-clock timestamps, compared in steady time. 0 means none.
func Later(m *port.Shard, a, b int64) int64 {
	if a == 0 || b != 0 && m.SteadyOf(b) > m.SteadyOf(a) {
		return b
	}
	return a
}
