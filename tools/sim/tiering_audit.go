package main

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// cleanupTime is how long a healthy cluster may take to delete what it no longer needs.
const cleanupTime = 15e9

// auditTiering heals the run and checks every guarantee. After a failure, the remaining steps do
// nothing.
func (r *tieringRun) auditTiering() {
	r.recover()
	r.settleTiering(r.events.enabled)
	healedAt := r.clock.monotonic
	r.awaitWrites(clusterHealTime, 1)
	r.await(clusterHealTime, func() string { return r.transactor.missing(healedAt) })
	r.calm = true
	r.await(clusterHealTime, func() string {
		for _, k := range r.readers {
			if k.behind(1) != "" {
				k.fetch() // sooner than it would poll
			}
		}
		return cmp.Or(r.written(), r.consumed(), r.timers.missing())
	})
	r.await(cleanupTime, func() string { return cmp.Or(r.unprotected(), r.oversized()) })
	r.await(cleanupTime, func() string {
		if len(r.bucket.pending) > 0 {
			return r.bucket.pending[0].key + " is still being changed"
		}
		return r.bucket.contents.leftOver()
	})
	for _, p := range r.partitions {
		if r.failed == nil && !p.topic.deleted && !p.topic.letters {
			start, _, records := p.readLog()
			p.auditLog(start, records)
		}
		if r.failed == nil && p.queue != nil {
			p.auditJobs()
		}
	}
	if r.failed == nil && r.table != nil {
		if end := r.table.audit(); end < r.table.log.end {
			r.table.log.fail("lost: it ends at %d instead of %d", end, r.table.log.end)
		}
	}
	r.events.logs[0].replayToEnd()
	if r.chance(8) {
		r.calm = false // a leader may stop with an uncommitted frame
		r.shutDown()
		r.verifyFolders()
	}
}

// settleTiering gives the events topic's setting a value that no earlier request can undo.
func (r *tieringRun) settleTiering(on bool) {
	if r.events.enabledAt != 0 && r.failed == nil {
		if r.events.doubted {
			r.until(r.clock.monotonic+outageMax+2*alterTimeout, nil) // a paused node may hold the request
			r.events.doubted = false
		}
		r.setTiering(r.events, on)
		r.await(clusterHealTime, r.changed)
	}
}

// unprotected describes a tiered partition whose restore point lacks records.
func (r *tieringRun) unprotected() string {
	for _, id := range r.partitionIDs(core.GroupsTopic) {
		if r.bucket.contents.highestPoint(id) == nil {
			return core.GroupsTopic + " has no restore point"
		}
	}
	for _, p := range r.partitions {
		point := r.bucket.contents.highestPoint(p.id)
		if p.tiered.enabled && !p.topic.deleted && (point == nil || int64(point.next) < p.end) {
			return fmt.Sprintf("%v has no restore point with its %d records", p.history, p.end)
		}
	}
	return ""
}

// readLog reads a partition from its start to its end.
func (p *tieredPartition) readLog() (start, end int64, records []record) {
	k := p.run.newReader(p.history)
	k.take = func(b proto.Batch) { records = append(records, p.shown(b)...) }
	p.run.readAll([]*reader{k})
	k.disconnect()
	return k.start, k.next, records
}

// auditLog compares a full read of the log with all that is known about it. Of a topic without sync,
// that is only what it has uploaded.
func (p *tieredPartition) auditLog(start int64, records []record) {
	if p.audit(start, records); p.strict() {
		return
	}
	found := map[int64]*sentBatch{}
	for _, r := range records {
		found[r.offset] = r.batch
	}
	for offset := start; offset < p.end; offset++ {
		if b := p.at[offset]; b != nil && found[offset] != b {
			p.fail("lost: %v was uploaded at %d, and the log has %v there", b, offset, found[offset])
		} else if b != nil && b.base == offset {
			p.run.count(eventWeakUpload)
		}
	}
}
