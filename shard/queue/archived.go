package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// This file passes events and requests to the archiver. Most partitions have no dead jobs, and never create one.

// HasArchive reports whether a partition's topic is known to have an archive.
func (m *Shard) HasArchive(topic *core.Topic) bool {
	view := m.view()
	return view != nil && view.TopicByName(core.ArchiveTopic(topic.ID)) != nil
}

// spans returns where the group's archived jobs are.
func (q *queueGroup) spans() window.ArchiveSpans {
	if !q.started() {
		return nil
	}
	return q.levels[0].window.Spans
}

// watchDead is called after the level may have got dead jobs.
func (v *level) watchDead() {
	if v.window.Requeueable() > 0 {
		v.queue.partition.Archiver().Watch(archiveLevel{v})
	}
}

// surveyArchive makes a new leader free the space that its predecessor has not.
func (p *Partition) surveyArchive() {
	if p.shard.HasArchive(p.Topic) {
		p.Archiver().SurveyLater()
	}
}

// forgetArchived is called after the group's windows have been reset or deleted.
func (q *queueGroup) forgetArchived() {
	q.archived.Reset()
	if a := q.partition.archiver; a != nil {
		a.SurveyLater()
	}
}

// FindArchived calls done with the archived job at an offset, or with nil if the group has none there. It
// may do so before it returns. Job must have accepted the group.
func (p *Partition) FindArchived(group string, offset int64, done func(*proto.JobStatus, *proto.Error)) {
	q := p.byName[group]
	if _, found := q.spans().Find(offset, offset+1); !found {
		done(nil, nil)
		return
	}
	p.Archiver().Find(archiveGroup{q}, offset, done)
}

// planEnd returns the task for a range's archived jobs, or nil if it can't have any.
func (q *queueGroup) planEnd(r *proto.SettledRange, result *proto.SettledResult) *archive.EndTask {
	if r.Outcome != proto.SettlementRequeue && r.Outcome != proto.SettlementDiscard {
		return nil
	}
	if _, found := q.spans().Find(r.BaseOffset, r.NextOffset); !found && !q.archived.Storing() {
		return nil
	}
	return q.partition.Archiver().PlanEnd(archiveGroup{q}, r, result)
}

// endArchived runs the request's next task. A corrupt span doesn't keep it from the later ones.
func (st *settlement) endArchived() {
	t := st.archived[0]
	t.Run(func(err *proto.Error) {
		if t.StoppedBy(err) {
			st.fail(err)
			return
		}
		if err != nil {
			t.Result().Error = *err
		}
		if err == nil || err.Code != proto.CodeCorruptRecord {
			st.archived = st.archived[1:]
		}
		st.stored(false)
	})
}
