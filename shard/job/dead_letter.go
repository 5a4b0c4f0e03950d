package job

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

var deadLetterStates = map[proto.DeadLetterState]proto.JobState{
	proto.DeadLetterStateWaiting:   proto.JobStateDead,
	proto.DeadLetterStateReplayed:  proto.JobStateReplayed,
	proto.DeadLetterStateDiscarded: proto.JobStateDiscarded,
}

// finished responds for a job that has left the window. A window doesn't remember whether such a job
// was acked or dead-lettered, so the lookup continues in the dead-letter topic.
func (l *lookup) finished(offset, timestamp int64) {
	l.committedOffset = committedOffset{Step: stepDeadLetters, Partition: uint32(l.Number), Offset: offset,
		Timestamp: timestamp}
	if dead := l.findTopic(l.Topic.Config.Queue.DeadLetterTopic); dead != nil {
		l.reply(l.continueAt(dead.Name, uint32(l.Number)%uint32(len(dead.Partitions))))
	} else {
		l.reply(result(l.withoutDeadLetter()))
	}
}

func (l *lookup) withoutDeadLetter() proto.JobStatus {
	job := status(proto.JobStateDone)
	if job.Partition, job.Offset = l.committedOffset.Partition, l.Offset; l.Timestamp < 0 {
		job.State = proto.JobStateDeleted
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
	return l.scan(from, scanBytesMax, func(r *proto.Record) bool {
		p, err := deadletter.ParseProvenance(r.Headers)
		// The timestamp tells the job from one in an earlier topic of the same name.
		if err != nil || p.Offset != l.Offset || p.Partition != l.committedOffset.Partition || p.Topic != l.topic ||
			p.Group != l.body.Group || l.Timestamp >= 0 && p.Timestamp != l.Timestamp {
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
