package schedule

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// Batches pile up for a partition that is unavailable, and the table has no room for all of them. The
// outbox therefore moves the newest entries of the longest backlog to an index, which is a record in
// the log, and keeps one entry for that index. An index may list other indexes. When the index is next
// in line on its route, its entries move back to the table (ADR 22).

const (
	// An outbox may have entriesPerPartition entries for each partition of the topic, and a number of
	// extra ones. With more than spillExtra of them, some route has a backlog that an index
	// shortens. At outboxExtra, no more messages are released until the outbox has shrunk.
	entriesPerPartition = 2
	spillExtra          = 1_024
	outboxExtra         = 4_096

	indexEntriesMax = 256
)

// extraEntries returns how many entries the outbox has beyond entriesPerPartition.
func (w *writer) extraEntries(target *core.Topic) int {
	return len(w.table.Outbox) - entriesPerPartition*len(target.Partitions)
}

// spill writes one index if the outbox is too long.
func (o *outbox) spill(target *core.Topic) {
	if o.extraEntries(target) <= spillExtra {
		return
	}
	backlog := o.longestBacklog()
	if len(backlog) < 2 {
		return
	}
	if len(backlog) > 2 { // the first is needed soon
		backlog = backlog[max(1, len(backlog)-indexEntriesMax):]
	}
	var entries, ops state.Ops
	index := backlog[0]
	index.Count = 0
	for _, s := range backlog {
		entries.Stage(s)
		ops.Delivered(s.Offset)
		index.Count += s.Count
		index.Due, index.LastDue = min(index.Due, s.Due), max(index.LastDue, s.Due, s.LastDue)
	}
	// This is not a change that is retried, because the entries may be delivered in the meantime.
	var err error
	if index.Index, err = o.appendRecord(entries); err == nil {
		ops.Stage(index)
		err = o.appendOps(ops, nil)
	}
	if err == nil {
		o.wake()
	}
}

// longestBacklog returns the committed entries of the route that has the most, except one that is being delivered.
func (o *outbox) longestBacklog() (backlog []state.Staged) {
	waits := func(s state.Staged) bool {
		d := o.busy[routeOf(s)]
		return s.Offset < o.committedEnd && (d == nil || d.Offset != s.Offset)
	}
	var longest route
	counts := map[route]int{}
	for _, s := range o.table.Outbox {
		if r := routeOf(s); waits(s) {
			if counts[r]++; counts[r] > counts[longest] {
				longest = r
			}
		}
	}
	for _, s := range o.table.Outbox {
		if routeOf(s) == longest && waits(s) {
			backlog = append(backlog, s)
		}
	}
	return backlog
}

// expand replaces an index with its entries. If the index is corrupt, its batches are lost.
func (o *outbox) expand(d *delivery, target *core.Topic) {
	if d.Index >= o.committedEnd || o.extraEntries(target) >= outboxExtra {
		return // the commit or the spill wakes the engine
	}
	entries, loaded := d.reader.value(d.Index)
	if !loaded {
		return
	}
	var ops state.Ops
	ops.Delivered(d.Offset)
	if o.appendOps(append(ops, entries...), nil) != nil {
		o.wakeIn(retryWait)
		return
	}
	d.dropped = true
	o.wake()
}
