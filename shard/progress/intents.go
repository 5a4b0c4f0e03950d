package progress

import (
	"iter"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// This file writes intents, which are staged offsets and reserved jobs, and applies the markers
// that end them. Markers and offset frames wait in the same commit queue, so they take effect in
// log order, as they do in a replay.

var _ port.IntentHolder = (*Log)(nil)

// staging is a partition's in-memory state for intents.
type staging struct {
	intents  func() port.Intents
	writes   map[string][]*intentWrite // by group; not in Table yet, in log order
	pending  int                       // writes that are not in a frame yet
	requests int                       // intentRequests with steps left; at most WritesMax

	waits   map[string][]*intentWait // by group, oldest first
	waiting int                      // in waits; at most WritesMax
}

// intentRequest is a request that waits until its intents are stored and have joined their
// transaction. Each of those is one step.
type intentRequest struct {
	log             *Log
	transactionalID string
	steps           int
	respond         func(*proto.Error) // nil once it has been called
}

// Committed completes a step.
func (r *intentRequest) Committed() { r.step(nil) }

// Failed fails the request.
func (r *intentRequest) Failed(err *proto.Error) { r.step(err) }

func (r *intentRequest) step(err *proto.Error) {
	if r.steps--; r.steps == 0 {
		r.log.staging.requests--
	}
	if respond := r.respond; respond != nil && (err != nil || r.steps == 0) {
		r.respond = nil
		respond(err)
	}
}

// intentWrite is the write of a new intent.
type intentWrite struct {
	Write
	request *intentRequest
	retries []*intentRequest // arrived while the write was in progress
}

// retriedIntent is a retry's step for an intent that is already stored. The retry appends nothing,
// so it needs a quorum's confirmation that this node is still the leader.
type retriedIntent struct {
	*intentRequest
	id core.IntentID
}

// Committed checks that the intent is still part of its transaction.
func (r retriedIntent) Committed() {
	r.log.staging.intents().Join(r.id, r.transactionalID, r.intentRequest)
}

// Intents iterates over a group's intents in log order, including those that are being written.
func (cs *Log) Intents(group string) iter.Seq[*offsetstate.Entry] {
	return func(yield func(*offsetstate.Entry) bool) {
		for _, in := range cs.Table.Intents(group) {
			if !yield(in) {
				return
			}
		}
		for _, w := range cs.staging.writes[group] {
			if !yield(&w.Entry) {
				return
			}
		}
	}
}

// AdmitIntent returns an error if Stage must not be called with this entry, which may be nil.
func (cs *Log) AdmitIntent(e *offsetstate.Entry) *proto.Error {
	switch {
	case cs.staging.requests >= WritesMax || cs.Writes >= WritesMax:
		return ErrOverloaded
	case e == nil:
		return nil
	case !cs.Shard.HasView():
		return ErrNoTransactions
	case !e.Intent.Producer.ID.Transactional():
		return proto.CodeUnknownTransaction.Errorf("producer ID %d does not belong to a transactional ID",
			e.Intent.Producer.ID)
	}
	if err := cs.checkRoom(e.Group, cs.Table.Growth(e)); err != nil {
		return err
	}
	return cs.staging.intents().Admit(cs.staging.pending + 1)
}

// Stage writes a new intent, unless e is nil. Retried lists the results of Intents that the request
// repeats. Stage calls respond once all of them are stored and have joined their transaction, or
// after the first error.
func (cs *Log) Stage(transactionalID string, e *offsetstate.Entry, retried []*offsetstate.Entry,
	respond func(*proto.Error)) {
	s := &cs.staging
	s.requests++
	r := &intentRequest{log: cs, transactionalID: transactionalID, steps: 1 + len(retried),
		respond: respond}
	for _, in := range retried {
		writes := s.writes[in.Group]
		if i := slices.IndexFunc(writes, func(w *intentWrite) bool { return &w.Entry == in }); i >= 0 {
			writes[i].retries = append(writes[i].retries, r)
		} else {
			cs.Confirm(0, retriedIntent{r, in.Intent})
		}
	}
	if e == nil {
		r.Committed()
		return
	}
	w := &intentWrite{Write: Write{Entry: *e, Growth: cs.Table.Growth(e)}, request: r}
	if w.Waiter = w; s.writes == nil {
		s.writes = make(map[string][]*intentWrite)
	}
	s.writes[e.Group] = append(s.writes[e.Group], w)
	s.pending++
	cs.Write(&w.Write)
}

// openIntents opens the intents of a frame that has just been appended. Their joins run in parallel
// with the frame's fsync.
func (cs *Log) openIntents(f *offsetFrame) {
	for position, write := range f.writes {
		if w, ok := write.Waiter.(*intentWrite); ok {
			cs.staging.pending--
			w.Entry.Intent.Position = uint32(position)
			cs.openIntent(&w.Entry, core.Term(cs.LeaderEpoch()), f.index)
			w.request.steps++
			cs.staging.intents().Join(w.Entry.Intent, w.request.transactionalID, w.request)
		}
	}
}

// openIntent completes the ID of a staged entry, and reports the intent to the partition. The intent
// is open even if the entry turns out to be stale, because its join has been sent by then.
func (cs *Log) openIntent(e *offsetstate.Entry, term core.Term, index core.Index) {
	e.Intent.Term, e.Intent.Index = term, index
	in := port.Intent{ID: e.Intent, Kind: core.IntentOffset, Number: e.Number}
	if e.Kind == offsetstate.Queue {
		in.Kind = core.IntentJobs
	}
	cs.staging.intents().Open(in)
}

// Written completes the step of storing the intent.
func (w *intentWrite) Written(_ *Write, outcome offsetstate.Outcome) {
	cs, e := w.request.log, &w.Entry
	switch {
	case outcome == offsetstate.Done:
		w.finish(nil)
	case e.Kind == offsetstate.Queue:
		w.finish(ErrLeasesEnded)
	default:
		now, _ := cs.Table.Get(e.Group)
		w.finish(StaleOwner(e.Group, cs.Partition, e.Epoch, now.Owner))
	}
}

// Failed fails the requests that wait for the intent.
func (w *intentWrite) Failed(_ *Write, err *proto.Error) {
	if w.Entry.Intent.Index == 0 {
		w.request.log.staging.pending--
	}
	w.finish(err)
}

func (w *intentWrite) finish(err *proto.Error) {
	cs := w.request.log
	removeFrom(cs.staging.writes, w.Entry.Group, w)
	w.request.step(err)
	for _, r := range w.retries {
		if err != nil {
			r.Failed(err)
		} else {
			cs.Confirm(0, retriedIntent{r, w.Entry.Intent})
		}
	}
}

// removeFrom removes an item from a group's list, and drops the list if it is then empty.
func removeFrom[T comparable](lists map[string][]T, group string, item T) {
	list := lists[group]
	if i := slices.Index(list, item); len(list) == 1 {
		delete(lists, group)
	} else if i == 0 {
		clear(list[:1])
		lists[group] = list[1:]
	} else {
		lists[group] = slices.Delete(list, i, i+1)
	}
}

// EndIntent applies a committed marker to a staged offset or to reserved jobs.
func (cs *Log) EndIntent(id core.IntentID, commit bool) {
	in, applied := cs.Table.EndIntent(id, commit)
	if in == nil || !cs.serving {
		return
	}
	switch {
	case in.Kind == offsetstate.Queue:
		cs.Queues.HoldEnded(in, commit)
	case applied && in.Kind == offsetstate.Seek:
		cs.shard.claimed(in, cs.Topic.Name, false) // the group may have been deleted just before the offset was staged
		fallthrough
	case applied:
		cs.shard.Counts.Commits++
	}
	cs.wake(in.Group)
}
