package tiering

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// cleanupTime is how long a healthy cluster may take to delete what it no longer needs.
const cleanupTime = 15e9

// auditTiering heals the run and checks every guarantee. After a failure, the remaining steps do
// nothing.
func (r *Run) auditTiering() {
	r.Recover()
	r.settleTiering(r.events.enabled)
	healedAt := r.Clock.Elapsed
	r.AwaitWrites(world.HealTime, 1)
	r.Await(world.HealTime, func() string { return r.transactor.missing(healedAt) })
	r.Calm = true
	r.Await(world.HealTime, func() string {
		for _, k := range r.Consumers {
			if k.Behind(1) != "" {
				k.Fetch() // sooner than it would poll
			}
		}
		return cmp.Or(r.Written(), r.Consumed(), r.timers.missing())
	})
	r.Await(cleanupTime, func() string { return cmp.Or(r.unprotected(), r.oversized()) })
	r.Await(cleanupTime, func() string {
		if len(r.Bucket.Pending) > 0 {
			return r.Bucket.Pending[0].Key + " is still being changed"
		}
		return r.contents.leftOver()
	})
	for _, p := range r.partitions {
		if r.Failed == nil && !p.Topic.Deleted && !p.Topic.DeadLetters {
			start, _, records := p.readLog()
			p.auditLog(start, records)
		}
		if r.Failed == nil && p.queue != nil {
			p.auditJobs()
		}
	}
	if r.Failed == nil && r.table != nil {
		if end := r.table.audit(); end < r.table.log.End {
			r.table.log.Fail("lost: it ends at %d instead of %d", end, r.table.log.End)
		}
	}
	r.events.logs[0].replayToEnd()

}

// settleTiering gives the events topic's setting a value that no earlier request can undo.
func (r *Run) settleTiering(on bool) {
	if r.events.enabledAt != 0 && r.Failed == nil {
		if r.events.doubted {
			r.Sleep(world.OutageMax + 2*alterTimeout) // a paused node may hold the request
			r.events.doubted = false
		}
		r.setTiering(r.events, on)
		r.Await(world.HealTime, r.Changed)
	}
}

// unprotected describes a tiered partition whose restore point lacks records.
func (r *Run) unprotected() string {
	for _, id := range r.partitionIDs(core.GroupsTopic) {
		if r.contents.highestPoint(id) == nil {
			return core.GroupsTopic + " has no restore point"
		}
	}
	for _, p := range r.partitions {
		point := r.contents.highestPoint(p.id)
		if p.tiered.enabled && !p.Topic.Deleted && (point == nil || int64(point.next) < p.End) {
			return fmt.Sprintf("%v has no restore point with its %d records", p.History, p.End)
		}
	}
	return ""
}

// readLog reads a partition from its start to its end.
func (p *tieredPartition) readLog() (start, end int64, records []client.Record) {
	k := p.run.NewConsumer(p.History)
	k.Take = func(b proto.Batch) { records = append(records, p.Observed(b)...) }
	p.run.ReadAll([]*client.Consumer{k})
	k.Disconnect()
	return k.Start, k.Next, records
}

// auditLog compares a full read of the log with all that is known about it. Of a topic without sync,
// that is only what it has uploaded.
func (p *tieredPartition) auditLog(start int64, records []client.Record) {
	if p.Audit(start, records); p.Strict() {
		return
	}
	found := map[int64]*client.Batch{}
	for _, r := range records {
		found[r.Offset] = r.Batch
	}
	for offset := start; offset < p.End; offset++ {
		if b := p.At[offset]; b != nil && found[offset] != b {
			p.Fail("lost: %v was uploaded at %d, and the log has %v there", b, offset, found[offset])
		} else if b != nil && b.Base == offset {
			p.run.Count(eventWeakUpload)
		}
	}
}
