package operate

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// JobRef is the location of a job in its topic.
type JobRef struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Offset    int64  `json:"offset" minimum:"0"`
}

func (j JobRef) String() string { return fmt.Sprintf("%s/%d@%d", j.Topic, j.Partition, j.Offset) }

// ParseJob is the inverse of JobRef.String.
func ParseJob(text string) (*JobRef, error) {
	var job JobRef
	var position string
	job.Topic, position, _ = strings.Cut(text, "/")
	_, err := fmt.Sscanf(position, "%d@%d", &job.Partition, &job.Offset)
	if err != nil || job.String() != text || job.Offset < 0 || job.Offset == math.MaxInt64 {
		return nil, Inputf("%q: must be TOPIC/PARTITION@OFFSET, such as emails/0@17", text)
	}
	return &job, nil
}

// RetryingJob is a job that is waiting for its retry delay or snooze to end.
type RetryingJob struct {
	JobRef
	Attempts int       `json:"attempts" doc:"The number of attempts that the job has used."`
	Due      time.Time `json:"due"`
	Error    string    `json:"error,omitempty" doc:"The last nack's reason, or a note that the lease was lost."`
}

// Retries are the first retrying jobs of a queue group, by topic, partition and offset.
type Retries struct {
	Items []RetryingJob `json:"items"`
	More  bool          `json:"more" doc:"True if the limit cut the list short."`

	Missing string `json:"missing,omitempty" doc:"The partitions that are missing because they are unavailable."`
}

// ListRetries returns up to limit retrying jobs.
func ListRetries(ctx context.Context, a *pulsemq.Admin, group string, limit int) (Retries, error) {
	list := Retries{Items: []RetryingJob{}}
	for job, err := range a.RetryingJobs(ctx, group) {
		if err != nil {
			return list, err
		}
		if list.More = len(list.Items) == limit; list.More {
			break
		}
		list.Items = append(list.Items, RetryingJob{JobRef{job.Topic, job.Partition, job.Offset},
			job.Attempt, job.Until.UTC(), job.Reason})
	}
	list.Missing = errorText(a.Missing())
	return list, nil
}

// EndRetries ends the wait of a queue group's retrying jobs.
type EndRetries struct {
	Group   string
	Job     *JobRef // nil for all of them
	Cancel  bool    // dead-letter the jobs instead of running them now
	Execute bool
}

// Run returns the number of jobs that were affected, or would be.
func (e EndRetries) Run(ctx context.Context, a *pulsemq.Admin) (int64, error) {
	end := a.RetryNow
	if e.Cancel {
		end = a.CancelRetries
	}
	switch {
	case e.Job != nil && e.Execute:
		n, err := end(ctx, e.Group, e.Job.Topic, e.Job.Partition, e.Job.Offset, e.Job.Offset+1)
		if err == nil && n == 0 {
			err = e.notRetrying(ctx, a)
		}
		return int64(n), err
	case e.Job != nil:
		for job, err := range a.RetryingJobs(ctx, e.Group) {
			if err != nil {
				return 0, err
			}
			if (JobRef{job.Topic, job.Partition, job.Offset}) == *e.Job {
				return 1, nil
			}
		}
		return 0, e.notRetrying(ctx, a)
	}
	partitions, err := a.DescribeQueue(ctx, e.Group)
	total := int64(0)
	for _, p := range partitions {
		n := int(p.Delayed)
		if err = p.Err; err == nil && n > 0 && e.Execute {
			n, err = end(ctx, e.Group, p.Topic, p.Partition, p.LowOffset, p.HighOffset)
		}
		if err != nil {
			return total, fmt.Errorf("topic %s partition %d: %w; %d jobs were already changed", p.Topic,
				p.Partition, err, total)
		}
		total += int64(n)
	}
	return total, err
}

// notRetrying explains why the job was not changed.
func (e EndRetries) notRetrying(ctx context.Context, a *pulsemq.Admin) error {
	// A job in flight is found at once. For a finished one, FindJob could search the whole dead-letter topic.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	job, err := a.FindJob(ctx, pulsemq.JobQuery{Group: e.Group, Topic: e.Job.Topic,
		Partition: e.Job.Partition, Offset: e.Job.Offset})
	if err == nil && job.State == pulsemq.JobInFlight && job.MemberID != "" {
		advice := "wait for this attempt to end"
		if e.Cancel {
			advice = "the broker cannot stop a running handler, so cancel the job if it fails, or stop that worker and cancel the job while it waits for its retry"
		}
		return pulsemq.ErrInvalidRequest.Errorf("job %v is not waiting for a retry in group %q; it is in flight on worker %s: %s",
			e.Job, e.Group, job.MemberID, advice)
	}
	return pulsemq.ErrInvalidRequest.Errorf("job %v is not waiting for a retry in group %q; it may have run in the meantime, or be dead and need a requeue",
		e.Job, e.Group)
}
