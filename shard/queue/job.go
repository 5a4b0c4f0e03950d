package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

var jobStates = [...]proto.JobState{
	proto.QueueRecordStateAvailable: proto.JobStateReady,
	proto.QueueRecordStateLeased:    proto.JobStateInFlight,
	proto.QueueRecordStateDelayed:   proto.JobStateRetrying,
	proto.QueueRecordStateDying:     proto.JobStateDead,
	proto.QueueRecordStateDead:      proto.JobStateDead,
}

// Job returns what a group's windows know about the job at an offset. A job that has left them is
// reported as done, even if it was dead-lettered. The job's priority is needed only to tell a done job
// from a ready one that has no attempts. Until its outcome is durable, a job is in flight without a lease.
func (p *Partition) Job(group string, offset int64, priority uint8) (proto.JobStatus, *proto.Error) {
	job := proto.JobStatus{State: proto.JobStateDone, Partition: uint32(p.Number), Offset: offset,
		UntilMs: -1}
	q, err := p.existing(group)
	if err != nil {
		return job, err
	}
	for _, v := range q.levels {
		info, ok := v.window.Find(offset, nil)
		ok = ok && info.Offset == offset
		if ok && (info.Attempts > 0 || info.Leased || info.State != window.Available) {
			b := q.blocker(&info)
			job.State, job.Attempts, job.MemberID = jobStates[b.State], b.Attempt, b.MemberID
			job.UntilMs, job.Reason = b.UntilMs, b.Reason
			v.window.EachSettling(offset, offset+1, func(int64, uint32, uint16) { job.MemberID, job.UntilMs = "", -1 })
			if text, stack := proto.SplitReason(info.Text); text == b.Reason {
				job.Stack = stack
			}
			return job, nil
		}
		// The job belongs to the last level that matches, as in classifier.levelOf.
		if v.number == 0 || v.number <= priority && offset >= v.window.Since {
			if job.State = proto.JobStateDone; ok || offset >= v.window.High() {
				job.State = proto.JobStateReady
			}
		}
	}
	return job, nil
}

// FailureRange counts the jobs in a range of offsets that have failed permanently.
type FailureRange = window.FailureRange

// FailuresAround returns window.Failures.Around for a group that Job has accepted, without the dead jobs
// that are still in its windows. It also returns window.Failures.Since.
func (p *Partition) FailuresAround(group string, offset int64) (r FailureRange, since int64) {
	levels := p.byName[group].levels
	lowest := levels[0].window
	if !lowest.Sparse {
		return FailureRange{Jobs: -1}, 0
	}
	r = lowest.Failures.Around(offset)
	for _, v := range levels {
		r.Jobs -= v.window.DeadIn(r.Base, r.Next)
	}
	return r, lowest.Failures.Since
}

// errorText returns a worker's reason without its stack trace.
func errorText(reason string) string {
	text, _ := proto.SplitReason(reason)
	return text
}
