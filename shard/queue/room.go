package queue

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// A requeue or a replay appends old jobs. With retention.unfinished=delete, this file keeps them from making
// retention.bytes delete other jobs (ADR 21).

// replayedBacklog remembers a partition's replays until their jobs have finished. Without it, many small
// replays would use up the room that each of them leaves for producers.
type replayedBacklog struct {
	end    core.Offset // the offset after the last replayed job
	before int64       // the smallest backlog that one of those replays has found, in bytes
}

// deletesJobsBySize reports whether retention.bytes can delete a topic's unfinished jobs.
func deletesJobsBySize(c *core.TopicConfig) bool {
	return c.RetentionBytes != core.SizeUnlimited && c.Cleanup != core.CleanupCompact && !c.RejectsProducers()
}

// oldestJob returns the offset of the group's oldest unfinished job, or the end of the log.
func (q *queueGroup) oldestJob() core.Offset {
	log := q.partition.Replica
	oldest := log.LogEndOffset()
	for _, v := range q.levels {
		oldest = min(oldest, max(core.Offset(v.window.Start()), log.LogStartOffset()))
	}
	return oldest
}

// slowestOf returns the group that has the oldest unfinished job, and that job's offset. The name is empty if the
// groups have no such job.
func (p *Partition) slowestOf(groups []*queueGroup) (group string, oldest core.Offset) {
	oldest = p.Replica.LogEndOffset()
	for _, q := range groups {
		if start := q.oldestJob(); start < oldest {
			group, oldest = q.name, start
		}
	}
	return group, oldest
}

// CheckRequeueRoom returns an error if a batch would bring an unfinished job close to being deleted by
// retention.bytes. It leaves a quarter of that size for producers. A topic that rejects producers has its own check.
func (p *Partition) CheckRequeueRoom(batch proto.Batch) *proto.Error {
	c := &p.Topic.Config
	if !deletesJobsBySize(c) {
		return nil
	}
	group, oldest := p.slowestOf(p.groupsForReplay(batch))
	if group == "" || p.Replica.TotalBytesFrom(oldest)+int64(len(batch)) <= int64(c.RetentionBytes)/4*3 {
		return nil
	}
	err := proto.CodeStorageFull.Errorf("the requeue has stopped, because retention.bytes (%v) could delete unfinished jobs in partition %d of topic %s; the remaining jobs are still dead: %s, or raise retention.bytes",
		c.RetentionBytes, p.Number, p.Topic.Name, p.byName[group].adviceForRequeue(int64(oldest)))
	err.Limit = uint64(c.RetentionBytes)
	return err
}

// adviceForRequeue tells the operator what to do when the group's oldest job blocks a requeue. No worker will
// finish a dead job.
func (q *queueGroup) adviceForRequeue(oldest int64) string {
	if slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.IsRequeueable(oldest) }) {
		return fmt.Sprintf("first requeue or discard the dead job at offset %d of group %s", oldest, core.Quote(q.name))
	}
	return fmt.Sprintf("requeue them when the workers of group %s have caught up", core.Quote(q.name))
}

// CheckReplayRoom is like CheckRequeueRoom for a replayed batch that is about to be appended. Replays may also use
// half of the free room, so that a small one fits in a nearly full queue. The error is not STORAGE_FULL, because
// clients would retry that while their transaction holds back the workers.
func (p *Partition) CheckReplayRoom(batch proto.Batch) *proto.Error {
	c := &p.Topic.Config
	if !deletesJobsBySize(c) {
		return nil
	}
	group, oldest := p.slowestOf(p.groupsForReplay(batch))
	backlog, limit := p.Replica.RecordBytesFrom(oldest), int64(c.RetentionBytes)
	before := backlog
	if oldest < p.replayed.end {
		before = min(before, p.replayed.before)
	}
	if group == "" || backlog+int64(len(batch)) <= max(limit/4*3, limit/2+before/2) {
		p.replayed = replayedBacklog{p.Replica.LogEndOffset() + core.Offset(batch.Count()), before}
		return nil
	}
	err := proto.CodeInvalidRequest.Errorf("the replay was rejected, because retention.bytes (%v) could delete unfinished jobs in partition %d of topic %s: try again when the workers of group %s have caught up, or raise retention.bytes",
		c.RetentionBytes, p.Number, p.Topic.Name, core.Quote(group))
	err.Limit = uint64(limit)
	return err
}

// groupsForReplay returns the groups whose backlog counts. An abandoned group's backlog never shrinks, so it would
// block the other groups' replays and requeues forever.
func (p *Partition) groupsForReplay(batch proto.Batch) []*queueGroup {
	if !slices.ContainsFunc(p.list, (*queueGroup).abandoned) {
		return p.list
	}
	groups := slices.DeleteFunc(slices.Clone(p.list), func(q *queueGroup) bool { return q.abandoned() && !q.receives(batch) })
	if len(groups) == 0 {
		return p.list
	}
	return groups
}

// abandoned reports whether the group has no workers, and retention.bytes is already deleting its oldest jobs.
func (q *queueGroup) abandoned() bool {
	p := q.partition
	start := p.Replica.LogStartOffset()
	return len(q.workers.consumers) == 0 && start > 0 && q.oldestJob() == start &&
		p.Replica.TotalBytesFrom(start) >= int64(p.Topic.Config.RetentionBytes)
}

// receives reports whether a replayed batch may have a job for the group.
func (q *queueGroup) receives(batch proto.Batch) bool {
	if !batch.HasAttributes() {
		return true
	}
	records := &q.shard().Records
	for records.Reset(batch, core.DecompressedBytesMax); records.Next(); {
		if only := deadletter.ReplayGroup(batch, records.Record()); len(only) == 0 || string(only) == q.name {
			return true
		}
	}
	return false
}
