package pulsemq

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// JobState says what has happened to a job.
type JobState = proto.JobState

// These are the states that [Admin.FindJob] reports.
const (
	JobUnknown   = proto.JobStateUnknown // there is no such message, or its ID has been forgotten
	JobScheduled = proto.JobStateScheduled
	JobReady     = proto.JobStateReady
	JobInFlight  = proto.JobStateInFlight
	JobRetrying  = proto.JobStateRetrying  // or snoozed
	JobDone      = proto.JobStateDone      // acked or expired
	JobDead      = proto.JobStateDead      // it has failed permanently
	JobDeleted   = proto.JobStateDeleted   // by retention or a trim
	JobReplayed  = proto.JobStateReplayed  // its dead letter was sent again as a new job
	JobDiscarded = proto.JobStateDiscarded // its dead letter was discarded

	JobOutcomeUnknown = proto.JobStateOutcomeUnknown // it will not run again, and may have failed or been skipped
)

// JobQuery identifies a job by its ID, or else by the partition and offset from its [Result].
type JobQuery struct {
	Topic     string
	Group     string // the default is Topic
	ID        string
	Partition uint32
	Offset    int64
}

// JobStatus is the state of a job in a queue group.
type JobStatus struct {
	State     JobState
	Partition uint32
	Offset    int64     // OffsetUnknown if the job is scheduled or unknown
	Attempts  int       // 0 if the job is done or deleted, because the broker no longer has its count
	MemberID  string    // the worker that holds the lease, if any
	Until     time.Time // when the job is due or its lease ends; zero if neither applies
	Error     string    // the last error
	Stack     string    // its stack trace, if the worker reported one

	// These fields locate the job's dead-lettered message. The topic is empty if there is none.
	DeadLetterTopic     string
	DeadLetterPartition uint32
	DeadLetterOffset    int64
}

// FindJob reports what has happened to a job. The broker knows a job's ID while the job is scheduled,
// and for the topic's dedup.window.ms after that.
//
// FindJob may search the topic's scheduled messages or its whole dead-letter topic. Use it to
// investigate a job, and not to wait for one.
func (a *Admin) FindJob(ctx context.Context, q JobQuery) (JobStatus, error) {
	request := &proto.FindJobRequest{Group: cmp.Or(q.Group, q.Topic), Partition: q.Partition,
		Offset: q.Offset, ID: []byte(q.ID)}
	if q.ID != "" {
		t, err := a.client.cluster.Topic(ctx, q.Topic)
		if err != nil {
			return JobStatus{}, err
		}
		request.Partition = proto.PartitionForKey(request.ID, uint32(len(t.Partitions)))
	}
	for topic := q.Topic; ; {
		response, err := a.findJobStep(ctx, topic, request)
		if err != nil {
			return JobStatus{}, fmt.Errorf("search partition %d of topic %s: %w", request.Partition,
				topic, err)
		}
		if response.NextTopic == "" {
			return jobStatus(&response.Job), nil
		}
		topic, request.Partition, request.Cursor = response.NextTopic, response.NextPartition, response.Cursor
	}
}

// findJobStep sends one FIND_JOB. It waits for a busy broker, which may be downloading the records.
func (a *Admin) findJobStep(ctx context.Context, topic string,
	request *proto.FindJobRequest) (response *proto.FindJobResponse, err error) {
	k := a.client.usualCall(leaderOf(partKey{topic, request.Partition}))
	k.awaitsCapacity = true
	err = a.client.do(ctx, k, func(live *conn.Conn, t *cluster.Topic) (err error) {
		withID := *request
		withID.TopicID = t.ID
		response, err = conn.Call[proto.FindJobResponse](ctx, live, &withID)
		return err
	})
	return response, err
}

func jobStatus(j *proto.JobStatus) JobStatus {
	return JobStatus{State: j.State, Partition: j.Partition, Offset: j.Offset, Attempts: int(j.Attempts),
		MemberID: j.MemberID, Error: j.Reason, Stack: j.Stack, DeadLetterTopic: j.DeadLetterTopic,
		DeadLetterPartition: j.DeadLetterPartition, DeadLetterOffset: j.DeadLetterOffset, Until: optionalTime(j.UntilMs)}
}
