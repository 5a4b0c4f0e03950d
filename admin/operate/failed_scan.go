package operate

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// failure is a failed job from any store. It has the form of a dead letter, so that the same filters apply.
type failure struct {
	DeadLetter
	store      string
	unreadable bool // Record is empty
}

// scanPosition is a job's position in a failedSource. The zero value is the start.
type scanPosition struct {
	part    int64 // a priority level, a page of the archive, or a partition of a dead-letter topic
	partEnd int64 // the end of that page
	offset  int64
}

// failureVisitor returns false to end a scan.
type failureVisitor func(job *failure, at scanPosition) bool

// failedSource is a partition's queue, a partition's archive, or a dead-letter topic.
type failedSource struct {
	key  string // identifies it in a cursor
	scan func(ctx context.Context, from scanPosition, visit failureVisitor) error
}

// sources are sorted by key. Jobs only move from the queue to a later source, so a scan in that order misses none.
func (f FailedJobs) sources(partitions []pulsemq.QueuePartition, deadLetterTopics []string) (all []failedSource) {
	for _, p := range partitions {
		s := deadScan{groupPartition{f.Client, f.Group, p.Topic, p.Partition}, &p, f.Job}
		name := fmt.Sprintf("%s/%06d", p.Topic, p.Partition)
		all = append(all, failedSource{"0/" + name, s.queue}, failedSource{"1/" + name, s.archive})
	}
	for _, topic := range deadLetterTopics {
		all = append(all, failedSource{"2/" + topic, func(ctx context.Context, from scanPosition, visit failureVisitor) error {
			return f.scanDeadLetters(ctx, topic, from, visit)
		}})
	}
	slices.SortFunc(all, func(a, b failedSource) int { return strings.Compare(a.key, b.key) })
	return all
}

func (f FailedJobs) scanDeadLetters(ctx context.Context, topic string, from scanPosition, visit failureVisitor) error {
	step, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	states, err := ReadDeadLetterStates(step, f.Client.Admin(), topic, AllPartitions)
	for more := true; more && err == nil && from.part < int64(len(states)); from = (scanPosition{part: from.part + 1}) {
		s := states[from.part]
		s.start = max(s.start, min(from.offset, s.end))
		err = s.read(ctx, f.Client, true, nil, func(l *DeadLetter) bool {
			more = l.State != pulsemq.DeadLetterWaiting ||
				visit(&failure{DeadLetter: *l, store: StoreDeadLetterTopic}, scanPosition{part: from.part, offset: l.Offset})
			return more
		})
	}
	return err
}

// deadScan reads the dead jobs of one partition.
type deadScan struct {
	groupPartition
	described *pulsemq.QueuePartition
	only      *JobRef // nil for all jobs
}

func (s deadScan) archive(ctx context.Context, from scanPosition, visit failureVisitor) error {
	if s.described.Err != nil {
		return s.described.Err
	}
	if s.only != nil {
		return s.oneArchived(ctx, visit)
	}
	for at := from.part; ; {
		jobs, next, err := s.readArchive(ctx, at)
		if err != nil || len(jobs) == 0 {
			return err
		}
		for _, job := range jobs {
			// The page at which the last scan ended may have been split since.
			visited := next <= from.partEnd && job.Provenance.Offset < from.offset
			if !visited && !visit(&failure{DeadLetter: job, store: StoreArchive}, scanPosition{at, next, job.Provenance.Offset}) {
				return nil
			}
		}
		at = next
	}
}

// oneArchived first checks that the job is archived, because a search for any other job reads the whole archive.
func (s deadScan) oneArchived(ctx context.Context, visit failureVisitor) error {
	dead, err := s.isDead(ctx, s.only.Offset)
	if dead {
		err = s.queue(ctx, scanPosition{}, func(*failure, scanPosition) bool {
			dead = false
			return false
		})
	}
	if err != nil || !dead {
		return err
	}
	job, err := archiveReader(s.readArchive).find(ctx, s.only.Offset)
	if job != nil {
		visit(&failure{DeadLetter: *job, store: StoreArchive}, scanPosition{})
	}
	return err
}

func (s deadScan) queue(ctx context.Context, from scanPosition, visit failureVisitor) error {
	if s.described.Err != nil {
		return fmt.Errorf("topic %s partition %d: %w", s.topic, s.number, s.described.Err)
	}
	base, end := int64(0), int64(math.MaxInt64)
	if s.only != nil {
		base, end = s.only.Offset, s.only.Offset+1
	}
	for levels := int64(proto.PriorityMax) + 1; from.part < levels; {
		page, err := s.export(ctx, proto.ExportJobsRequest{Level: uint8(from.part), FromOffset: max(from.offset, base)})
		if err != nil || page.ArchivedJobs == int64(s.described.Dead) { // the queue has none
			return err
		}
		var dead []proto.JobRange
		for _, r := range page.Ranges {
			if r.NextOffset = min(r.NextOffset, end); r.State == proto.JobRangeStateDead && r.BaseOffset < r.NextOffset {
				dead = append(dead, r)
			}
		}
		for len(dead) > 0 {
			n := 1
			for n < len(dead) && dead[n].BaseOffset-dead[n-1].NextOffset <= readGapMax {
				n++
			}
			if more, err := s.readJobs(ctx, dead[:n], visit); err != nil || !more {
				return err
			}
			dead = dead[n:]
		}
		if levels, from.offset = int64(len(page.Layout.Levels)), page.NextOffset; !page.More || from.offset >= end {
			from = scanPosition{part: from.part + 1}
		}
	}
	return nil
}

// readJobs visits the jobs in some nearby ranges, including those whose messages can't be read. It modifies ranges.
func (s deadScan) readJobs(ctx context.Context, ranges []proto.JobRange, visit failureVisitor) (more bool, _ error) {
	more = true
	visitThrough := func(offset int64, record *pulsemq.Record) bool {
		for more && len(ranges) > 0 && ranges[0].BaseOffset <= offset {
			r := &ranges[0]
			job := s.firstJob(r)
			if r.BaseOffset == offset {
				job.Record, job.Provenance.Timestamp, job.unreadable = record, record.Timestamp.UnixMilli(), false
			}
			more = visit(job, scanPosition{part: int64(r.Level), offset: r.BaseOffset})
			if r.BaseOffset++; r.BaseOffset == r.NextOffset {
				ranges = ranges[1:]
			}
		}
		return more
	}
	err := readRange(ctx, s.client, s.topic, s.number, ranges[0].BaseOffset, ranges[len(ranges)-1].NextOffset,
		func(r *pulsemq.Record) bool { return visitThrough(r.Offset, r) })
	return err == nil && visitThrough(math.MaxInt64, nil), err
}

// firstJob returns the first job of a range, without its message.
func (s deadScan) firstJob(r *proto.JobRange) *failure {
	p := deadletter.Provenance{Topic: s.topic, Partition: s.number, Offset: r.BaseOffset, Group: s.group, Attempts: uint32(r.Attempts)}
	if reason := window.Reason(r.Reason); reason.Valid() {
		p.Reason = reason.String()
	}
	p.Text, p.Stack = proto.SplitReason(string(r.Text))
	return &failure{DeadLetter{Record: &pulsemq.Record{}, Provenance: p}, StoreQueue, true}
}
