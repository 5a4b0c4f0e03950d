package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// This file keeps retention.bytes from deleting unfinished jobs and waiting dead letters (ADR 18).

// awaitsQueueGroup reports whether the topic was created as a queue, but no queue group has started in the
// partition. All of its messages then count as unfinished jobs.
func (s *partitionState) awaitsQueueGroup() bool {
	if c := &s.Topic.Config; s.kind != kindData || c.RetentionUnfinished != core.UnfinishedReject || c.Mirror {
		return false
	}
	log := existing[*progress.Log](s)
	return log == nil || log.Table.Queues() == 0
}

// keepsDeadLetters reports whether the partition's waiting dead letters count as unfinished jobs. They still do after
// the topic's last source is gone. If a queue group consumes a dead-letter topic, that group's jobs count instead.
func (s *partitionState) keepsDeadLetters() bool {
	if log := existing[*progress.Log](s); s.Topic.Config.Mirror || log != nil && log.Table.Queues() > 0 {
		return false
	}
	view, ok := s.Shard.Ports.View().(interface{ HoldsDeadLetters(name string) bool })
	return ok && view.HoldsDeadLetters(s.Topic.Name)
}

// oldestDeadLetter returns the first offset that has been neither replayed nor discarded.
func (s *partitionState) oldestDeadLetter() core.Offset {
	start := s.Log.StartOffset()
	if log := existing[*progress.Log](s); log != nil {
		return core.Offset(log.Table.Marks().FirstWaiting(int64(start)))
	}
	return start
}

// SizeHold returns the first offset that retention by size must keep.
func (s *partitionState) SizeHold() core.Offset {
	if s.kind != kindData || !s.Topic.Config.RejectsProducers() {
		return segment.NoHold
	}
	if s.keepsDeadLetters() {
		return min(s.JobHold(), s.oldestDeadLetter())
	}
	return s.JobHold()
}

// JobHold returns the offset of the oldest unfinished job, unless the topic lets retention delete such jobs.
func (s *partitionState) JobHold() core.Offset {
	if s.kind != kindData || s.Topic.Config.RetentionUnfinished == core.UnfinishedDelete {
		return segment.NoHold
	}
	if s.awaitsQueueGroup() {
		return 0
	}
	hold := s.RetentionHold() // this covers only failed jobs if a TTL ends the jobs before retention.ms does
	if log := existing[*progress.Log](s); log != nil {
		hold = min(hold, core.Offset(log.Table.OldestUnfinished()))
	}
	return hold
}

// queueRoom is the result of the last measurement of a partition's unfinished jobs. A measurement
// visits every segment, so it is repeated only when the room is used up or may be out of date.
type queueRoom struct {
	appendedMax int64 // the value of AppendedBytes at which the room is used up
	expires     int64 // monotonic
}

// checkRoom rejects a batch if a queue group's unfinished jobs have reached retention.bytes.
func (p *appender) checkRoom(b *port.Batch) *proto.Error {
	config := &p.Topic.Config
	if !config.RejectsProducers() || b.Source == port.FromMirror ||
		p.AppendedBytes < p.room.appendedMax && p.Shard.Now < p.room.expires {
		return nil
	}
	group, bytes := p.largestBacklog(p.Replica.TotalBytesFrom)
	if bytes >= int64(config.RetentionBytes) { // that quick measure includes the entries for leases and retries
		group, bytes = p.largestBacklog(p.Replica.RecordBytesFrom)
	}
	room := int64(config.RetentionBytes) - bytes
	if p.room = (queueRoom{p.AppendedBytes + room, p.Shard.Now + int64(time.Second)}); room > 0 {
		return nil
	}
	remedy := "wait for the workers of group " + core.Quote(group) + " to catch up"
	switch {
	case p.awaitsQueueGroup():
		remedy = "the topic has no queue group, so start a worker, set retention.unfinished=keep"
	case p.keepsDeadLetters():
		remedy = "replay or purge its dead letters, set retention.unfinished=delete"
	}
	err := proto.CodeStorageFull.Errorf("the queue is full, so this batch was rejected: the unfinished jobs in partition %d of topic %s have reached retention.bytes (%v); %s, or raise retention.bytes",
		p.Number, p.Topic.Name, config.RetentionBytes, remedy)
	err.Limit = uint64(config.RetentionBytes)
	return err
}

// largestBacklog returns the queue group whose unfinished jobs take the most space, and their size.
func (s *partitionState) largestBacklog(measure func(from core.Offset) int64) (group string, bytes int64) {
	bytesFrom := func(offset int64) int64 {
		if from := max(core.Offset(offset), s.Replica.LogStartOffset()); from < s.Replica.LogEndOffset() {
			return measure(from)
		}
		return 0
	}
	log := existing[*progress.Log](s)
	switch {
	case s.awaitsQueueGroup(), log == nil && s.keepsDeadLetters():
		return "", bytesFrom(0)
	case log == nil:
		return "", 0
	case s.keepsDeadLetters():
		return "", log.Table.Marks().WaitingBytes(int64(s.Replica.LogStartOffset()), int64(s.Replica.LogEndOffset()), bytesFrom)
	}
	for _, name := range log.Table.QueueNames() {
		if n := log.Table.UnfinishedBytes(name, bytesFrom); n > bytes {
			group, bytes = name, n
		}
	}
	return group, bytes
}
