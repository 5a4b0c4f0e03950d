package queue

import (
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A filter that is replaced still selects jobs among the records that were already in the log. Each
// partition stores the filters with their offsets (ADR 20). A group that runs a job without a filter stores the empty
// filter, so that any later leader knows that the backlog consists of jobs.

// filterHistory is a group's filters in one partition.
type filterHistory struct {
	list       window.Filters // takes effect before it is stored
	written    window.Filters // the window's list once the ops in flight are stored
	applied    string         // the setting that the selector was made for
	unfiltered bool           // the group was last seen without a filter or a history
	keeps      bool           // the group was last seen with filter.backlog=keep
}

// emptyFilter is the history of a group that has only run without a filter.
var emptyFilter = window.Filters{{Until: math.MaxInt64}}

// loadFilters is called when the group's windows are new to it.
func (q *queueGroup) loadFilters() {
	if q.filter.history = (filterHistory{}); q.started() {
		q.filter.history.list, q.filter.history.written = q.levels[0].window.Filters, q.levels[0].window.Filters
	}
	q.applyFilters()
	q.syncFilters()
}

// syncFilters follows a change of the group's filter. A mirror's history comes from its source instead.
func (q *queueGroup) syncFilters() {
	p, h := q.partition, &q.filter.history
	list, drops := h.list, false
	stores := q.started() && !p.Retired && !p.shard.Stopping && !p.Topic.Config.Mirror && p.shard.view() != nil
	if stores {
		list = q.changedFilters()
		// The setting stays after a drop. Dropping again would skip the dead jobs that were requeued since.
		requested := h.keeps || len(h.list) == 0 || h.list[len(h.list)-1].Text != q.settings.Filter
		h.keeps = q.settings.FilterBacklog != core.FilterBacklogDrop
		h.unfiltered, drops = len(list) == 0, len(list) > 1 && requested && !h.keeps
	}
	if h.applied != q.settings.Filter || !slices.Equal(list, h.list) {
		h.list = list
		q.applyFilters()
		for _, v := range q.levels {
			if v.scanner != nil {
				v.scanner.dropsBacklog = drops
			}
		}
		q.enqueue()
	}
	if stores {
		q.storeFilters()
	}
}

// changedFilters returns the history that the group's settings call for.
func (q *queueGroup) changedFilters() window.Filters {
	p, list, text, low := q.partition, q.filter.history.list, q.settings.Filter, int64(math.MaxInt64)
	for _, v := range q.levels {
		low = min(low, v.window.Low())
	}
	if q.filter.history.unfiltered && text != "" && q.hasRun() {
		list = emptyFilter
	}
	switch n := len(list); {
	case n == 0 && text == "":
		if q.needsEmptyFilter() {
			list = emptyFilter
		}
	case n == 0 && q.filter.history.unfiltered: // the queue is still being set up
		list = window.Filters{{Text: text, Until: math.MaxInt64}}
	case n == 0 || list[n-1].Text != text:
		list = list.Change(text, low, q.high(), int64(p.Replica.LogEndOffset())-p.appending)
	}
	if q.settings.FilterBacklog == core.FilterBacklogDrop {
		list = list.DropBacklog(low)
	}
	return list
}

// CheckFilter handles mail.MessageCheckFilter.
func (m *Shard) CheckFilter(r *mail.Message) {
	query, accepted := m.AcceptQuery(r)
	if !accepted {
		return
	}
	var response mail.Message
	for _, p := range m.partitions {
		q := p.byName[r.Group]
		if q == nil || p.Topic.Config.Mirror {
			continue
		}
		if p.refreshSettings(); q.filtersOverflow(string(r.Body)) {
			response.Code = proto.CodeInvalidConfig
			response.Body = fmt.Appendf(nil, "the filter was not changed, because %d filters already apply to the backlog in partition %d of topic %s, which is the limit: let the workers catch up, or add filter.backlog=drop to skip the waiting jobs that no longer match",
				window.FiltersMax, p.Number, p.Topic.Name)
			break
		}
	}
	m.RespondToQuery(query, response)
}

func (q *queueGroup) filtersOverflow(text string) bool {
	low, unscanned := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, v := range q.levels {
		low, unscanned = min(low, v.window.Low()), min(unscanned, v.window.High())
	}
	return q.filter.history.list.Overflows(text, low, unscanned, q.high(), int64(q.partition.Replica.LogEndOffset()))
}

// hasRun reports whether the group has workers, or has reached a job.
func (q *queueGroup) hasRun() bool { return len(q.workers.consumers) > 0 || q.hasReachedJob() }

// hasReachedJob reports whether the group has reached any job since it started or was reset.
func (q *queueGroup) hasReachedJob() bool {
	return q.levels[0].window.Failures.Around(q.high()-1).Jobs >= 0
}

// needsEmptyFilter reports whether a group without a filter or a history should store emptyFilter.
func (q *queueGroup) needsEmptyFilter() bool {
	return !q.partition.Topic.Config.Mirror && q.hasReachedJob()
}

// addEmptyFilter stores emptyFilter in the same entry as the group's first job. It returns how many bytes that adds.
func (q *queueGroup) addEmptyFilter() (growth int) {
	h := &q.filter.history
	if !h.unfiltered || !q.needsEmptyFilter() || !q.hasRoom(emptyFilter.Bytes()) {
		return 0
	}
	h.list, h.written, h.unfiltered = emptyFilter, emptyFilter, false
	q.pending.ops = slices.Insert(q.pending.ops, 0, emptyFilter.Op())
	return emptyFilter.Bytes()
}

// storeFilters writes the history if it has changed. Without room, it is called again after the next write.
func (q *queueGroup) storeFilters() {
	h := &q.filter.history
	if growth := h.list.Bytes() - h.written.Bytes(); !slices.Equal(h.list, h.written) && q.hasRoom(growth) {
		h.written = h.list
		q.storeAtomically([]window.Op{h.list.Op()}, growth, func(*proto.Error) {}) // loadFilters follows a failure
	}
}

// applyFilters applies the filters to the records after the group's windows. The jobs in them stay jobs.
func (q *queueGroup) applyFilters() {
	before := q.filter.selector
	if q.filter.selector, q.filter.history.applied = nil, q.settings.Filter; q.settings.Filter != "" {
		q.filter.selector = q.newSelector()
	}
	if q.filter.selector != before {
		q.filter.sample, q.gaps = matchSample{}, nil
		q.writeSkips()
		q.rescan()
	}
}

func (q *queueGroup) newSelector() *selector {
	parse := func(text string) core.QueueFilter {
		filter, err := core.ParseQueueFilter(text)
		core.Assert(err == nil, "filters are validated before they are stored")
		return filter
	}
	s := &selector{group: q.name, filter: parse(q.settings.Filter)}
	for _, f := range q.filter.history.list {
		s.history = append(s.history, parsedFilter{f, parse(f.Text)})
		if f.Text != q.settings.Filter {
			s.othersUntil = max(s.othersUntil, f.Until)
		}
	}
	return s
}
