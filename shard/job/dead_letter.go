package job

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// clockSlackMillis allows for a dead letter that was written by a leader whose clock is behind.
const clockSlackMillis = 1000

var deadLetterStates = map[proto.DeadLetterState]proto.JobState{
	proto.DeadLetterStateWaiting:   proto.JobStateDead,
	proto.DeadLetterStateReplayed:  proto.JobStateReplayed,
	proto.DeadLetterStateDiscarded: proto.JobStateDiscarded,
}

// finished responds for a job that has left the window.
func (l *lookup) finished(offset, timestamp int64, checksum uint32, skipped bool) {
	l.Queue.FindArchived(l.body.Group, offset, func(job *proto.JobStatus, err *proto.Error) {
		switch {
		case err != nil:
			l.Shard.Reject(&l.request, err)
		case job != nil:
			l.reply(result(*job))
		default:
			l.notArchived(offset, timestamp, checksum, skipped)
		}
	})
}

// notArchived continues the lookup in the dead-letter topic if the job may have failed. A message that the
// group may have skipped is never reported as done.
func (l *lookup) notArchived(offset, timestamp int64, checksum uint32, skipped bool) {
	l.committedOffset = committedOffset{Step: stepDeadLetters, Partition: uint32(l.Number), Offset: offset,
		Timestamp: timestamp, Checksum: checksum, Skipped: skipped, Began: l.Shard.WallMillis()}
	l.Failures, l.Since = l.Queue.FailuresAround(l.body.Group, offset)
	if dead := l.Shard.FindTopic(l.Queue.DeadLetterTopic(l.body.Group)); dead != nil && l.Failures.Jobs != 0 {
		l.reply(l.continueAt(dead.Name, uint32(l.Number)%uint32(len(dead.Partitions))))
	} else {
		l.reply(result(l.withoutDeadLetter()))
	}
}

func (l *lookup) withoutDeadLetter() proto.JobStatus {
	job := status(proto.JobStateDone)
	if job.Partition, job.Offset = l.committedOffset.Partition, l.Offset; l.Timestamp < 0 {
		job.State = proto.JobStateDeleted
	} else if l.Skipped {
		job.State = proto.JobStateOutcomeUnknown
		job.Reason = "the message does not match the group's filter, may have been skipped by an earlier filter, or was replayed for another group"
	} else if l.Found != l.Failures.Jobs {
		job.State = proto.JobStateOutcomeUnknown
	}
	return job
}

// searchDeadLetters checks the next piece of a dead-letter partition. If the job is not in its own
// partition, the others are searched too, because the partition count may have changed.
func (l *lookup) searchDeadLetters() *proto.Error {
	from := max(l.From, l.Replica.LogStartOffset())
	if from >= l.StableOffset() {
		l.deadLettersSearched(l.StableOffset())
		return nil
	}
	job := l.withoutDeadLetter()
	return l.scan(from, scanBytesMax, func(_ proto.Batch, r *proto.Record) bool {
		p, err := deadletter.ParseProvenance(r.Headers)
		if err != nil || r.Offset < int64(from) || p.Partition != l.committedOffset.Partition || p.Topic != l.topic ||
			p.Group != l.body.Group || l.Failures.Jobs > 0 && r.Timestamp < l.Since-clockSlackMillis {
			return false
		}
		if p.Offset != l.Offset {
			// Only the first partition counts, because another one can have duplicates of its dead letters.
			if l.Searched == 0 && l.Failures.Base <= p.Offset && p.Offset < l.Failures.Next && r.Timestamp <= l.Began {
				l.Found++
			}
			return false
		}
		// Another job may have had this offset before the topic was recreated or restored.
		if l.Timestamp >= 0 && (p.Timestamp != l.Timestamp || proto.CRC(r.Value) != l.Checksum) {
			return false
		}
		job.Attempts, job.DeadLetterOffset = p.Attempts, r.Offset
		job.Reason, job.Stack = cmp.Or(p.Text, p.Reason), p.Stack
		return true
	}, func(found bool, next core.Offset) {
		if found {
			job.DeadLetterTopic, job.DeadLetterPartition = l.Topic.Name, uint32(l.Number)
			l.Queue.Offsets.DeadLetterState(&l.request, job.DeadLetterOffset, func(state proto.DeadLetterState) {
				job.State = deadLetterStates[state]
				l.reply(result(job))
			})
		} else {
			l.deadLettersSearched(max(next, from+1))
		}
	})
}

func (l *lookup) deadLettersSearched(next core.Offset) {
	if l.From = next; next < l.StableOffset() {
		l.reply(l.continueAt(l.Topic.Name, uint32(l.Number)))
	} else if partition, more := l.nextPartition(); more {
		l.From = 0
		l.reply(l.continueAt(l.Topic.Name, partition))
	} else {
		l.reply(result(l.withoutDeadLetter()))
	}
}
