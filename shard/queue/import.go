package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	importRangeJobsMax = 1024
	// importDelayMax keeps the end of a delay within what a window can store. It is in milliseconds.
	importDelayMax = 1 << 36
)

var errImportBusy = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "the group has workers or another change in progress in this partition: stop its workers, and try again"}

// passive reports whether the group must leave its windows alone, because another cluster decides what
// happens to its jobs.
func (q *queueGroup) passive() bool {
	return q.storing.imported || q.partition.Topic.Config.Mirror && len(q.workers.consumers) == 0 || port.Demoted(q.partition.Topic)
}

// runsJobsHere is like !passive, but ignores workers that have had no job. A mirror starts a group with one of those.
func (q *queueGroup) runsJobsHere() bool {
	hasHadJob := func(s *consumer) bool { return s.leaseDeadline != 0 }
	return !q.storing.imported && (!q.partition.Topic.Config.Mirror || slices.ContainsFunc(q.workers.consumers, hasHadJob))
}

// jobImport is an IMPORT_JOBS whose entry is being written.
type jobImport struct {
	progress.Write
	port.RequestTimeout
	queue  *queueGroup
	ranges int // how many of the request's ranges the entry has
}

func (p *Partition) importJobs(r *mail.Request, m *proto.ImportJobsRequest) *proto.Error {
	q, err := p.existing(m.Group)
	if err == nil {
		err = q.checkImport(m)
	}
	if err != nil {
		return err
	}
	if m.Archived != nil {
		return q.importArchived(r, m.Archived)
	}
	w := &jobImport{queue: q}
	w.Waiter, w.Header = w, q.header()
	w.Entry = offsetstate.Entry{Kind: offsetstate.Queue, Group: q.name, Queue: w.Header.Append(nil)}
	if err := w.addLayout(&m.Layout); err != nil {
		return err
	}
	if w.addRanges(m); w.ranges == 0 && len(m.Ranges) > 0 || !q.hasRoom(w.Growth) {
		return proto.CodeGroupFull.Errorf("partition %d of topic %s has no room for more unfinished jobs of group %s: raise memory.limit, or delete unused groups",
			p.Number, p.Topic.Name, core.Quote(q.name))
	}
	q.storing.imported = true
	p.shard.StartTimeout(&w.RequestTimeout, r)
	p.Offsets.Write(&w.Write)
	return nil
}

func (q *queueGroup) checkImport(m *proto.ImportJobsRequest) *proto.Error {
	p, levels := q.partition, m.Layout.Levels
	switch owner := q.header().Owner; {
	case !p.Topic.Config.Mirror:
		return mail.NotMirror(p.Topic)
	case m.Archived != nil && p.Topic.Config.MirrorState.Source == "" && archive.FollowsRetention(&p.Topic.Config): // a restore
		return proto.CodeInvalidRequest.Errorf("topic %s has retention.unfinished=delete, which would delete its archived dead jobs right after the restore: delete the topic, and restore it with pulsectl 0.6 or later",
			p.Topic.Name)
	case m.OwnerEpoch != owner:
		return progress.StaleOwner(q.name, p.Partition, m.OwnerEpoch, owner)
	case slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.Leased() > 0 }):
		return proto.CodeGroupNotEmpty.Errorf("group %s has jobs in flight: stop its workers first", core.Quote(q.name))
	case len(q.workers.consumers) > 0 || q.storing.imported || q.storing.levels || p.Offsets.Writes >= progress.WritesMax:
		return errImportBusy
	case len(levels) < len(q.levels) || len(levels) > core.QueuePrioritiesMax || !slices.IsSorted(levels) ||
		!slices.Equal(levels[:len(q.levels)], q.layout().Levels):
		return proto.CodeInvalidRequest.Errorf("the group's priority levels begin at the offsets %v, and the request's %d levels don't continue them: reset the group first",
			q.layout().Levels, len(levels))
	}
	var ends [core.QueuePrioritiesMax]int64
	for i, r := range m.Ranges {
		if int(r.Level) >= len(levels) || r.BaseOffset < ends[r.Level] || r.NextOffset <= r.BaseOffset ||
			!r.State.Valid() || !window.Reason(r.Reason).Valid() || len(r.Text) > core.SettleReasonBytesMax ||
			r.State != proto.JobRangeStateFinished && r.NextOffset-r.BaseOffset > importRangeJobsMax {
			return proto.CodeInvalidRequest.Errorf("range %d is invalid: send ranges from EXPORT_JOBS in offset order, with 1 to %d unfinished jobs each",
				i, importRangeJobsMax)
		}
		ends[r.Level] = r.NextOffset
	}
	if end := core.Offset(max(slices.Max(ends[:]), slices.Max(levels))); end > p.HighWatermark() {
		return p.OutOfRange(end)
	}
	return nil
}

func (w *jobImport) add(op window.Op) {
	var previous int64
	if len(w.Ops) > 0 {
		previous = w.Ops[len(w.Ops)-1].Next
	}
	w.Ops, w.Entry.Queue = append(w.Ops, op), op.Append(w.Entry.Queue, previous)
}

func (w *jobImport) addLayout(l *proto.JobLayout) *proto.Error {
	q := w.queue
	w.add(window.Op{Kind: window.MakeSparse, Next: int64(q.partition.partitionCount())})
	for i := len(q.levels); i < len(l.Levels); i++ {
		w.add(window.Op{Kind: window.AddLevel, Level: uint8(i), Base: l.Levels[i], Next: l.Levels[i],
			Identity: q.partition.queueIdentity(q.name) + uint64(i)})
	}
	var filters window.Filters
	for _, f := range l.Filters {
		filters = append(filters, window.Filter{Text: f.Text, From: f.FromOffset, Until: f.UntilOffset})
	}
	if slices.Equal(filters, q.filter.history.list) {
		return nil
	}
	op := filters.Op()
	if _, err := window.ParseFilters(op.Text); err != nil || len(op.Text) > core.GatherFrameBytesMax {
		return proto.CodeInvalidRequest.Errorf("the filters are invalid: send them as EXPORT_JOBS returned them")
	}
	w.add(op)
	w.Growth += filters.Bytes()
	return nil
}

// addRanges adds as many of the ranges as fit in one entry and in the windows.
func (w *jobImport) addRanges(m *proto.ImportJobsRequest) {
	q, highs := w.queue, slices.Clone(m.Layout.Levels)
	for i, v := range q.levels {
		highs[i] = v.window.High()
	}
	room, jobs := int64(max(0, q.levels[0].capacity())), int64(0)
	for _, r := range m.Ranges {
		tracked := r.BaseOffset // the window needs slots up to here
		if r.State != proto.JobRangeStateFinished {
			tracked, jobs = r.NextOffset, jobs+r.NextOffset-r.BaseOffset
		}
		growth := max(0, tracked-highs[r.Level])
		if growth > room || jobs > copyJobsMax || w.ranges > 0 && len(w.Entry.Queue) >= progress.FrameBytesMax {
			return
		}
		room, highs[r.Level] = room-growth, max(highs[r.Level], r.NextOffset)
		w.Growth += int(growth) * window.EntryBytes // keeps other groups from using the same room
		w.addRange(&r)
		w.ranges++
	}
}

func (w *jobImport) addRange(r *proto.JobRange) {
	add := func(op window.Op) {
		op.Level, op.Base, op.Next = r.Level, r.BaseOffset, r.NextOffset
		w.add(op)
	}
	add(window.Op{Kind: window.Import})
	if r.State == proto.JobRangeStateFinished {
		add(window.Op{Kind: window.Settle})
		return
	}
	add(window.Op{Kind: window.Requeue})
	if r.State == proto.JobRangeStateDead {
		add(window.Op{Kind: window.Retry, Attempts: r.Attempts})
		add(window.Op{Kind: window.MarkDead, Reason: window.Reason(r.Reason), Text: string(r.Text)})
		return
	}
	op := window.Op{Kind: window.Fail, Attempts: r.Attempts, Text: string(r.Text), SharesText: true}
	if now := w.queue.shard().WallMillis(); r.UntilMs > now {
		op.Time = w.queue.delayTime() + min(r.UntilMs-now, importDelayMax)
	}
	add(op)
}

// Written responds once the entry has been applied.
func (w *jobImport) Written(_ *progress.Write, outcome offsetstate.Outcome) {
	q := w.queue
	if q.storing.imported = false; q.started() {
		q.loadLevels()
		q.loadFilters()
		q.windowsChanged()
	}
	if outcome == offsetstate.Stale {
		w.Failed(nil, progress.StaleOwner(q.name, q.partition.Partition, w.Header.Owner, q.header().Owner))
	} else {
		w.Respond(&proto.ImportJobsResponse{Imported: uint32(w.ranges)}, nil)
	}
}

// Failed responds with an error.
func (w *jobImport) Failed(_ *progress.Write, err *proto.Error) {
	w.queue.storing.imported = false
	w.Respond(nil, err)
}

func (q *queueGroup) importArchived(r *mail.Request, m *proto.ArchivedBatch) *proto.Error {
	if jobs := q.spans().Jobs(); jobs != m.JobsBefore {
		return proto.CodeStaleEpoch.Errorf("group %s has %d archived jobs, not %d: read its archive again",
			core.Quote(q.name), jobs, m.JobsBefore)
	}
	batch, err := q.pieces.Add(m.Piece, m.PieceStart, m.BatchBytes, core.BatchBytesMax, m.BatchChecksum, func(bytes int) *proto.Error {
		return q.partition.ReserveState(ledger.Jobs, bytes, ledger.NewState)
	})
	if err != nil {
		return err
	}
	if len(batch) == 0 {
		q.shard().Reply(r, &proto.ImportJobsResponse{})
		return nil
	}
	waiting := new(port.RequestTimeout)
	q.shard().StartTimeout(waiting, r)
	q.storing.imported = true
	q.partition.Archiver().Import(archiveGroup{q}, batch, func(err *proto.Error) {
		q.storing.imported = false
		q.enqueue()
		waiting.Respond(&proto.ImportJobsResponse{}, err)
	})
	return nil
}
