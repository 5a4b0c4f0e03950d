package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ErrNoJob means that a lookup found nothing.
var ErrNoJob = errors.New("job not found")

// JobStatus is the state of a job in a queue group.
type JobStatus struct {
	Group      string     `json:"group"`
	State      string     `json:"state" enum:"scheduled,ready,in_flight,retrying,done,dead,deleted,replayed,discarded,outcome_unknown" doc:"A job is also done if it has expired. Its outcome is unknown if it was skipped, or if it may have failed and has no dead letter. It is deleted once retention or a trim has removed it. A dead job becomes replayed or discarded with its dead letter."`
	Job        *JobRef    `json:"job,omitempty" doc:"Absent while the job is scheduled."`
	Attempts   int        `json:"attempts" doc:"The number of attempts so far. The broker does not keep it for a job that is done."`
	Worker     string     `json:"worker,omitempty" doc:"The member ID of the worker that has the job."`
	Until      *time.Time `json:"until,omitempty" doc:"When the job is due, or when its lease ends."`
	Error      string     `json:"error,omitempty" doc:"The last error."`
	Stack      string     `json:"stack,omitempty" doc:"The stack trace of the last error."`
	DeadLetter *JobRef    `json:"dead_letter,omitempty" doc:"The position of the dead-lettered message."`

	Task       string `json:"task,omitempty" doc:"The job's task header, if a search found the job."`
	Key        string `json:"key,omitempty" doc:"The key of a scheduled job that a search found. Use it to run or cancel the job."`
	Incomplete string `json:"incomplete,omitempty" doc:"The messages that a search had no time for. A newer retry of the task may be among them."`

	Message      *Message `json:"message,omitempty" doc:"The message of a job that has failed permanently, if the caller may read it."`
	MessageError string   `json:"message_error,omitempty" doc:"Why reading the message failed."`
}

// FindJob looks up a job in the group that q names.
func FindJob(ctx context.Context, a *pulsemq.Admin, q pulsemq.JobQuery) (JobStatus, error) {
	found, err := a.FindJob(ctx, q)
	switch {
	case err != nil:
		return JobStatus{}, err
	case found.State == pulsemq.JobUnknown && q.ID != "":
		return JobStatus{}, fmt.Errorf("%w: topic %s has no message with ID %q that is scheduled or was stored within dedup.window.ms; look up an older job by its partition and offset",
			ErrNoJob, q.Topic, q.ID)
	case found.State == pulsemq.JobUnknown:
		return JobStatus{}, fmt.Errorf("%w: partition %d of topic %s has no message at offset %d", ErrNoJob,
			q.Partition, q.Topic, q.Offset)
	}
	s := JobStatus{Group: q.Group, State: found.State.String(), Attempts: found.Attempts,
		Worker: found.MemberID, Error: found.Error, Stack: found.Stack}
	if found.Offset != pulsemq.OffsetUnknown {
		s.Job = &JobRef{q.Topic, found.Partition, found.Offset}
	}
	if until := found.Until.UTC(); !until.IsZero() {
		s.Until = &until
	}
	if found.DeadLetterTopic != "" {
		s.DeadLetter = &JobRef{found.DeadLetterTopic, found.DeadLetterPartition, found.DeadLetterOffset}
	}
	return s, nil
}

// Failed reports whether the job has failed permanently, even if its dead letter was replayed or discarded.
func (s *JobStatus) Failed() bool { return s.DeadLetter != nil || s.State == pulsemq.JobDead.String() }

// AddMessage reads a failed job's message from its topic, the archive or its dead-letter topic. A lookup needs
// only the see permission, so the message is left out if the caller may not read it.
func (s *JobStatus) AddMessage(ctx context.Context, c *pulsemq.Client) {
	if !s.Failed() || s.Job == nil {
		return
	}
	r, err := readRecord(ctx, c, *s.Job)
	switch {
	case r != nil:
	case s.DeadLetter != nil:
		if r, err = readRecord(ctx, c, *s.DeadLetter); r != nil {
			r = new(NewDeadLetter(r)).original()
		}
	case err == nil:
		r, err = groupPartition{c, s.Group, s.Job.Topic, s.Job.Partition}.archivedRecord(ctx, s.Job.Offset)
	}
	if r != nil {
		s.Message = new(NewMessage(r, ShownBytesMax))
	}
	if !errors.Is(err, pulsemq.ErrNotAllowed) {
		s.MessageError = errorText(err)
	}
}
