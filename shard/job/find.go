// Package job serves FIND_JOB, which reports what has happened to one job (ADR 19).
//
// No partition knows the whole story, so a lookup moves through up to four steps. Each request does
// a bounded piece of one step, and returns a cursor that the client takes to the next partition.
//
//	by ID ──> ID tables ──> scheduled messages ──> ID tables again
//	              │ found                              │ found
//	by offset ──> the group's window <─────────────────┘
//	              │ finished, and may have failed
//	              dead-letter topic
package job

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// Partition is a partition with the parts that a lookup asks. It has either a Queue or a Scheduler.
type Partition struct {
	*port.Partition
	IDs       *producer.IDs
	Queue     *queue.Partition
	Scheduler *schedule.Scheduler
}

type step uint8

const (
	stepIDs step = iota
	stepScheduled
	stepIDsAgain // the job may have become due while the scheduled messages were searched
	stepDeadLetters
)

// committedOffset is the progress of a lookup. On the wire, it is followed by the name of the job's
// topic. Nodes of different releases exchange it, so its layout must not change.
type committedOffset struct {
	Step     step
	Searched uint32         // partitions that this step has finished
	After    state.Position // the last scheduled message that was checked
	From     core.Offset    // the next offset to check in the dead-letter topic

	// These fields identify the job in its dead-lettered message.
	Partition uint32
	Offset    int64
	Timestamp int64  // -1 if the job has been deleted
	Checksum  uint32 // of its value
	Skipped   bool   // the group may have skipped it

	// The job is done if the search finds other jobs' dead letters for all the failures around it.
	Failures queue.FailureRange
	Found    int64
	Since    int64 // in milliseconds; earlier dead letters are from before the group started or was reset
	Began    int64 // in milliseconds; later dead letters are not among the failures
}

// lookup is one FIND_JOB request.
type lookup struct {
	Partition
	committedOffset
	shard   *Shard
	request mail.Request
	body    *proto.FindJobRequest
	topic   string // the job's
}

var errOffset = proto.CodeInvalidRequest.Errorf(
	"invalid cursor: send the cursor from the previous response to the partition that it names")

// Find handles a request. After an error, the caller must respond.
func (s *Shard) Find(p Partition, r mail.Request) *proto.Error {
	l := &lookup{Partition: p, shard: s, request: r, body: r.Body.(*proto.FindJobRequest),
		topic: p.Topic.Name}
	if b := l.body.Cursor; len(b) > 0 {
		n, err := binary.Decode(b, binary.BigEndian, &l.committedOffset)
		if err != nil || l.Step > stepDeadLetters || len(b)-n > core.TopicNameBytesMax {
			return errOffset
		}
		l.topic = string(b[n:])
	}
	switch {
	case (l.Step == stepScheduled) != (p.Scheduler != nil):
		return errOffset
	case l.Step == stepDeadLetters:
		return l.searchDeadLetters()
	case l.Step == stepScheduled:
		return p.Scheduler.Find(&l.request, l.body.ID, l.After, l.scheduledSearched)
	case len(l.body.ID) > 0:
		return l.byID()
	}
	return l.byOffset(l.body.Offset)
}

func (l *lookup) byID() *proto.Error {
	if offset, known := l.IDs.Find(l.body.ID); known {
		return l.byOffset(offset)
	}
	scheduled := proto.ScheduleTopic(l.topic)
	switch next, more := l.nextPartition(); {
	case more:
		l.reply(l.continueAt(l.topic, next))
	case l.Step == stepIDs && l.Shard.FindTopic(scheduled) != nil:
		l.Step = stepScheduled
		l.reply(l.continueAt(scheduled, 0))
	default:
		l.reply(result(status(proto.JobStateUnknown)))
	}
	return nil
}

func (l *lookup) scheduledSearched(found schedule.Found) proto.Message {
	switch l.After = found.Position; {
	case found.Match:
		job := status(proto.JobStateScheduled)
		job.UntilMs = found.Due
		return result(job)
	case found.More:
		return l.continueAt(l.Topic.Name, 0)
	}
	l.Step, l.Searched = stepIDsAgain, 0
	return l.continueAt(l.topic, 0)
}

func (l *lookup) byOffset(offset int64) *proto.Error {
	job, err := l.Queue.Job(l.body.Group, offset, 0)
	switch at := core.Offset(offset); {
	case err != nil:
		return err
	case at < 0 || at >= l.Replica.LogEndOffset():
		l.reply(result(status(proto.JobStateUnknown)))
	case job.Attempts > 0 || job.State != proto.JobStateReady && job.State != proto.JobStateDone,
		at >= l.StableOffset():
		l.reply(result(job))
	case l.body.LeaseOnly:
		l.reply(result(status(proto.JobStateUnknown)))
	case at < l.Replica.LogStartOffset():
		l.finished(offset, -1, 0, false)
	default:
		return l.readJob(offset)
	}
	return nil
}

// readJob decides between ready and finished. That takes the job's priority, because each priority
// has its own window. The offset may also be a gap.
func (l *lookup) readJob(offset int64) *proto.Error {
	var priority uint8
	var timestamp int64
	var checksum uint32
	var selected, surely bool
	selects := l.Queue.Selector(l.body.Group)
	return l.scan(core.Offset(offset), 1, func(b proto.Batch, r *proto.Record) bool {
		attributes, _ := proto.AttributesOf(r.Headers) // invalid ones have no effect
		priority, timestamp, checksum = attributes.Priority, max(0, r.Timestamp), proto.CRC(r.Value)
		if r.Offset == offset {
			selected, surely = selects(b, r)
		}
		return r.Offset == offset
	}, func(found bool, _ core.Offset) {
		skipped := !selected && !l.Queue.HasJob(l.body.Group, offset)
		switch job, err := l.Queue.Job(l.body.Group, offset, priority); {
		case err != nil:
			l.Shard.Reject(&l.request, err)
		case !found:
			l.reply(result(status(proto.JobStateUnknown)))
		case skipped, job.State == proto.JobStateDone:
			l.finished(offset, timestamp, checksum, !surely)
		default:
			l.reply(result(job))
		}
	})
}

// nextPartition counts this partition as searched, and returns the next one if any is left.
func (l *lookup) nextPartition() (next uint32, more bool) {
	count := uint32(len(l.Topic.Partitions))
	l.Searched++
	return (uint32(l.Number) + 1) % count, l.Searched < count
}

func (l *lookup) continueAt(topic string, partition uint32) *proto.FindJobResponse {
	b, err := binary.Append(nil, binary.BigEndian, &l.committedOffset)
	core.Assert(err == nil, "a cursor has a fixed size")
	return &proto.FindJobResponse{NextTopic: topic, NextPartition: partition,
		Cursor: append(b, l.topic...)}
}

func (l *lookup) reply(response *proto.FindJobResponse) { l.Shard.Reply(&l.request, response) }

func result(job proto.JobStatus) *proto.FindJobResponse { return &proto.FindJobResponse{Job: job} }

func status(s proto.JobState) proto.JobStatus {
	return proto.JobStatus{State: s, Offset: -1, UntilMs: -1}
}
