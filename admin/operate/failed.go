package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// The stores of failed jobs.
const (
	StoreQueue           = "queue"
	StoreArchive         = "archive"
	StoreDeadLetterTopic = "dead_letter_topic"
)

// namedJobsMax limits a page of jobs that are selected by position or ID, because their messages are longer.
const namedJobsMax = 12

// FailedJobs selects a queue group's permanently failed jobs, wherever they are stored (ADR 21). Without Job,
// ID and Filters, it selects all of them, except dead letters that are already replayed or discarded.
type FailedJobs struct {
	Client  *pulsemq.Client
	Group   string
	Job     *JobRef
	ID      string // a message ID or a task ID
	Filters []DeadLetterFilter
	Timeout time.Duration // per step
}

// FailedJob is a job that has failed permanently.
type FailedJob struct {
	Job        JobRef   `json:"job"`
	Store      string   `json:"store" enum:"queue,archive,dead_letter_topic" doc:"Where the job is stored."`
	DeadLetter *JobRef  `json:"dead_letter,omitempty" doc:"The job's position in its dead-letter topic."`
	ID         string   `json:"id,omitempty" doc:"The message ID."`
	Task       string   `json:"task,omitempty" doc:"The task header, such as the name of a Celery task."`
	TaskID     string   `json:"task_id,omitempty" doc:"The task_id header."`
	Attempts   uint32   `json:"attempts"`
	Reason     string   `json:"reason" doc:"The kind of failure, such as rejected."`
	Error      string   `json:"error,omitempty" doc:"The error text that the worker reported."`
	Stack      string   `json:"stack,omitempty" doc:"The error's stack trace."`
	Message    *Message `json:"message,omitempty" doc:"The original message, truncated to 4 KiB, or to 64 KiB if you select jobs by position or ID. Absent if it is corrupt, expired or deleted."`
}

// FailedPage is one page of failed jobs.
type FailedPage struct {
	Items   []FailedJob `json:"items"`
	Next    string      `json:"next,omitempty" doc:"Pass this as the after parameter to continue. A page can be short or empty, and still have a next one."`
	Missing string      `json:"missing,omitempty" doc:"Why some jobs may be missing, such as an unavailable partition or a missing permission."`
}

// List returns up to limit jobs, starting at the cursor from an earlier page. A job that moves to another store
// between two pages can be listed twice.
func (f FailedJobs) List(ctx context.Context, after string, limit int) (FailedPage, error) {
	page, a := FailedPage{Items: []FailedJob{}}, f.Client.Admin().Partial()
	start, from, err := parseFailedCursor(after)
	if err != nil {
		return page, err
	}
	partitions, topics, err := f.locate(ctx, a)
	if err != nil {
		return page, err
	}
	page.Missing = errorText(a.Missing())
	filters, room := f.filters(), listedDeadLetterBytes
	if f.Job != nil || f.ID != "" {
		room, limit = ShownBytesMax, min(limit, namedJobsMax)
	}
	deadline, read := time.Now().Add(searchTime), 0
	for _, source := range f.sources(partitions, topics) {
		if source.key < start || page.Next != "" {
			continue
		} else if source.key > start {
			from = scanPosition{}
		}
		err := source.scan(ctx, from, func(job *failure, at scanPosition) bool {
			matches := AllHold(filters, &job.DeadLetter)
			if matches && len(page.Items) == limit || read >= searchBytes || read > 0 && time.Now().After(deadline) {
				page.Next = fmt.Sprintf("%s:%d.%d.%d", source.key, at.part, at.partEnd, at.offset)
				return false
			}
			if read += 1 + recordBytes(job.Record); matches {
				page.Items = append(page.Items, job.describe(room))
			}
			return true
		})
		if err != nil && ctx.Err() != nil {
			return page, err
		}
		page.Missing = cmp.Or(page.Missing, errorText(err))
	}
	return page, nil
}

func parseFailedCursor(cursor string) (source string, at scanPosition, _ error) {
	source, position, _ := strings.Cut(cursor, ":")
	_, err := fmt.Sscanf(position, "%d.%d.%d", &at.part, &at.partEnd, &at.offset)
	if cursor != "" && (err != nil || min(at.part, at.offset) < 0) {
		return "", at, Inputf("%.40q is not a valid cursor; use the value of next from the previous response", cursor)
	}
	return source, at, nil
}

// filters returns the whole selection as filters.
func (f FailedJobs) filters() []DeadLetterFilter {
	filters := append(slices.Clone(f.Filters), DeadLetterFilter{"group", f.Group})
	if f.ID != "" {
		filters = append(filters, DeadLetterFilter{anyIDFilter, f.ID})
	}
	if f.Job != nil {
		filters = append(filters, DeadLetterFilter{"topic", f.Job.Topic},
			DeadLetterFilter{"partition", strconv.FormatUint(uint64(f.Job.Partition), 10)},
			DeadLetterFilter{"offset", strconv.FormatInt(f.Job.Offset, 10)})
	}
	return filters
}

func (f FailedJobs) filtersBy(name string) bool {
	return slices.ContainsFunc(f.Filters, func(filter DeadLetterFilter) bool { return filter.name == name })
}

// checkFilters rejects the filters that no failed job can match.
func (f FailedJobs) checkFilters() error {
	var reasons []string
	for r := window.Reason(1); r.Valid(); r++ {
		reasons = append(reasons, r.String())
	}
	for _, filter := range f.Filters {
		switch {
		case filter.name == "state":
			return Inputf("failed jobs have no state filter; for replayed or discarded dead letters, use pulsectl dlq peek")
		case filter.name == "reason" && !slices.Contains(reasons, filter.value):
			return Inputf("%.64q is not a reason; it must be one of: %s. To match a worker's error, filter by text",
				filter.value, strings.Join(reasons, ", "))
		}
	}
	return nil
}

// locate returns the partitions and the dead-letter topics that may have selected jobs.
func (f FailedJobs) locate(ctx context.Context, a *pulsemq.Admin) (dead []pulsemq.QueuePartition, topics []string, _ error) {
	if err := f.checkFilters(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	if _, err := a.DescribeGroup(ctx, f.Group); err != nil {
		return nil, nil, err
	}
	partitions, err := a.DescribeQueueIn(ctx, f.Group, cmp.Or(f.Job, &JobRef{}).Topic)
	if err != nil {
		return nil, nil, err
	}
	var sources []string
	for _, p := range partitions {
		if f.Job != nil && (p.Topic != f.Job.Topic || p.Partition != f.Job.Partition) {
			continue
		}
		if sources = append(sources, p.Topic); (p.Dead > 0 || p.Err != nil) && !f.filtersBy(messageFilter) {
			dead = append(dead, p)
		}
	}
	target, err := targetOf(ctx, a, f.Group)
	topics, errs := InParallel(slices.Compact(sources), func(topic string) (string, error) {
		if target.own && target.name != topic {
			return target.name, nil
		}
		d, err := a.DescribeTopic(ctx, topic)
		return SettingOf(&d, proto.TopicConfigDeadLetterTopic), err
	})
	slices.Sort(topics)
	topics = slices.DeleteFunc(slices.Compact(topics), func(name string) bool { return name == "" })
	return dead, topics, cmp.Or(err, cmp.Or(errs...))
}

// describe copies a job, with up to room bytes of its message.
func (job *failure) describe(room int) FailedJob {
	cut := func(text string) string { return fmt.Sprintf("%.1024s", text) } // a dead letter may be forged
	p := &job.Provenance
	d := FailedJob{Job: JobRef{cut(p.Topic), p.Partition, p.Offset}, Store: job.store, ID: cut(job.ID()),
		Attempts: p.Attempts, Reason: cut(p.Reason), Error: cut(p.Text), Stack: cut(p.Stack)}
	d.Task, d.TaskID = TaskOf(job.Headers)
	if job.store == StoreDeadLetterTopic {
		d.DeadLetter = &JobRef{job.Topic, job.Partition, job.Offset}
	}
	if !job.unreadable {
		d.Message = new(NewMessage(job.original(), room))
	}
	return d
}
