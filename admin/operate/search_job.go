package operate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// SearchJob is like FindJob, but also finds a task ID, and a message ID that the broker has forgotten. It
// reads the scheduled messages, the topic, the archive and the dead-letter topic, each for about the given
// time at most. Among the retries of a task, it finds the newest.
func SearchJob(ctx context.Context, c *pulsemq.Client, q pulsemq.JobQuery, limit time.Duration) (JobStatus, error) {
	job, notFound := FindJob(ctx, c.Admin(), q)
	if q.ID == "" || !errors.Is(notFound, ErrNoJob) {
		return job, notFound
	}
	s := &jobSearch{JobQuery: q, client: c, limit: limit}
	for _, search := range []func(context.Context) (*JobStatus, error){s.scheduled, s.stored, s.archived, s.deadLettered} {
		switch found, err := search(ctx); {
		case errors.Is(err, pulsemq.ErrNotAllowed), errors.As(err, new(InputError)): // or too many partitions
			return job, fmt.Errorf("%w (searching the messages failed: %v)", notFound, err)
		case err != nil:
			return job, err
		case found != nil:
			found.Incomplete = strings.Join(s.skipped, " and ")
			return *found, nil
		}
	}
	if len(s.skipped) > 0 {
		return job, fmt.Errorf("%w: the search for ID %q ran out of time and skipped %s", ErrNoJob, q.ID,
			strings.Join(s.skipped, " and "))
	}
	return job, fmt.Errorf("%w: topic %s has no message with ID %q", ErrNoJob, q.Topic, q.ID)
}

type jobSearch struct {
	pulsemq.JobQuery
	client  *pulsemq.Client
	limit   time.Duration
	skipped []string // the messages that there was no time for
}

func (s *jobSearch) scheduled(ctx context.Context) (found *JobStatus, _ error) {
	deadline := time.Now().Add(s.limit)
	err := EachScheduled(ctx, s.client.Admin(), s.Topic, func(m *pulsemq.Message) bool {
		if task, id := TaskOf(m.Headers); id == s.ID {
			found = &JobStatus{Group: s.Group, State: pulsemq.JobScheduled.String(), Task: task,
				Key: string(m.Key), Until: new(m.DeliverAt.UTC())}
		} else if time.Now().After(deadline) {
			s.skipped = append(s.skipped, "the later scheduled messages")
			return false
		}
		return found == nil
	})
	return found, err
}

func (s *jobSearch) stored(ctx context.Context) (*JobStatus, error) {
	r, err := s.newest(ctx, s.Topic, func(r *pulsemq.Record) bool {
		replayedFor := headerText(r.Headers, proto.HeaderGroup)
		return replayedFor == "" || replayedFor == s.Group
	})
	if r == nil {
		return nil, err
	}
	return s.status(ctx, r, r.Partition, r.Offset)
}

// archived finds a dead job that retention has deleted from its topic.
func (s *jobSearch) archived(ctx context.Context) (*JobStatus, error) {
	partitions, err := s.client.Admin().DescribeQueueIn(ctx, s.Group, s.Topic)
	if err != nil {
		return nil, err
	}
	var newest *pulsemq.Record
	deadline := time.Now().Add(s.limit)
search:
	for _, p := range partitions {
		for from, more := int64(0), p.Dead > 0; more; {
			if time.Now().After(deadline) {
				s.skipped = append(s.skipped, "some archived jobs")
				break search
			}
			jobs, next, err := groupPartition{s.client, s.Group, s.Topic, p.Partition}.readArchive(ctx, from)
			if err != nil {
				return nil, err
			}
			for _, job := range jobs {
				if hasID(job.Record, s.ID) && (newest == nil || job.Provenance.Timestamp >= newest.Timestamp.UnixMilli()) {
					newest = job.original()
				}
			}
			from, more = next, len(jobs) > 0
		}
	}
	if newest == nil {
		return nil, nil
	}
	return s.status(ctx, newest, newest.Partition, newest.Offset)
}

// deadLettered finds a failed job that has expired, or is too old for the search of its topic.
func (s *jobSearch) deadLettered(ctx context.Context) (*JobStatus, error) {
	target, err := targetOf(ctx, s.client.Admin(), s.Group)
	if err == nil && !target.own {
		var d pulsemq.TopicDescription
		d, err = s.client.Admin().DescribeTopic(ctx, s.Topic)
		target.name = SettingOf(&d, proto.TopicConfigDeadLetterTopic)
	}
	if err != nil || target.name == "" {
		return nil, err
	}
	r, err := s.newest(ctx, target.name, func(r *pulsemq.Record) bool {
		l := NewDeadLetter(r)
		return l.Foreign == nil && l.Provenance.Topic == s.Topic && l.Provenance.Group == s.Group
	})
	if r == nil {
		return nil, err
	}
	origin := NewDeadLetter(r).Provenance
	job, err := s.status(ctx, r, origin.Partition, origin.Offset)
	if err == nil && (job.DeadLetter == nil || *job.DeadLetter != JobRef{target.name, r.Partition, r.Offset}) {
		return nil, nil // the topic was recreated or the group was reset, so the offset proves nothing
	}
	return job, err
}

// newest returns a topic's newest record that has the ID and is wanted, or nil.
func (s *jobSearch) newest(ctx context.Context, topic string, wanted func(*pulsemq.Record) bool) (*pulsemq.Record, error) {
	search := Search{Topic: topic, Partition: AllPartitions, From: End, Backward: true, Limit: 1,
		Filter: Filter{func(r *pulsemq.Record) bool { return hasID(r, s.ID) }, wanted}}
	for deadline := time.Now().Add(s.limit); time.Now().Before(deadline); {
		page, err := search.Run(ctx, s.client)
		if len(page.Items) > 0 {
			return GetRecord(ctx, s.client, topic, page.Items[0].Partition, page.Items[0].Offset)
		}
		if search.Cursor = page.Next; page.Next == "" {
			return nil, err
		}
	}
	s.skipped = append(s.skipped, "the older messages of topic "+topic)
	return nil, nil
}

func (s *jobSearch) status(ctx context.Context, r *pulsemq.Record, partition uint32, offset int64) (*JobStatus, error) {
	job, err := FindJob(ctx, s.client.Admin(),
		pulsemq.JobQuery{Topic: s.Topic, Group: s.Group, Partition: partition, Offset: offset})
	job.Task, _ = TaskOf(r.Headers)
	return &job, err
}
