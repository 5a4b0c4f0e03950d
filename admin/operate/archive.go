package operate

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// groupPartition is one partition of a queue group. The partition serves the group's archived jobs, so
// reading them needs no access to the archive's internal topic.
type groupPartition struct {
	client       *pulsemq.Client
	group, topic string
	number       uint32
}

// countOnlyLevel is a priority level that no group has, so its export has only the counts.
const countOnlyLevel = math.MaxUint8

// exportTime limits one request for a page of jobs.
const exportTime = 20 * time.Second

func (p groupPartition) export(ctx context.Context, r proto.ExportJobsRequest) (page proto.ExportJobsResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, exportTime)
	defer cancel()
	err = p.client.Admin().CallLeader(ctx, p.topic, p.number, func(id pulsemq.TopicID) proto.Message {
		r.Group, r.TopicID, r.Partition = p.group, id, p.number
		return &r
	}, &page)
	return page, err
}

// readArchive returns a page of archived jobs, sorted by offset, and the position of the next page. It
// returns no jobs at the end.
func (p groupPartition) readArchive(ctx context.Context, from int64) (jobs []DeadLetter, next int64, _ error) {
	page, err := p.export(ctx, proto.ExportJobsRequest{Archive: true, FromOffset: from})
	if err != nil || !page.More {
		return nil, from, err
	}
	var records proto.RecordIterator
	for err = records.Reset(page.Archived, core.DecompressedBytesMax); err == nil && records.Next(); {
		stored := records.Record()
		r := &pulsemq.Record{Key: stored.Key, Value: stored.Value}
		for _, h := range stored.Headers {
			r.Headers = append(r.Headers, pulsemq.Header{Key: string(h.Key), Value: h.Value})
		}
		job := NewDeadLetter(r)
		job.Provenance.Topic, job.Provenance.Partition = p.topic, p.number // a copy of a topic can have a new name
		jobs, err = append(jobs, job), job.Foreign
	}
	slices.SortFunc(jobs, func(a, b DeadLetter) int { return cmp.Compare(a.Provenance.Offset, b.Provenance.Offset) })
	return jobs, page.NextOffset, cmp.Or(err, records.Err())
}

// archiveReader is the type of groupPartition.readArchive.
type archiveReader func(ctx context.Context, from int64) (jobs []DeadLetter, next int64, _ error)

// find returns the archived job with an offset, or nil. Most jobs are archived in offset order, so it tries a
// binary search before it reads every page.
func (read archiveReader) find(ctx context.Context, offset int64) (*DeadLetter, error) {
	wanted := func(job DeadLetter) bool { return job.Provenance.Offset == offset }
	for _, bisect := range []bool{true, false} {
		for low, high := int64(0), int64(math.MaxInt64); low < high; {
			from := low
			if bisect {
				from += min(low, (high-low)/2) // doubles until the end is known
			}
			jobs, next, err := read(ctx, from)
			switch i := slices.IndexFunc(jobs, wanted); {
			case err != nil:
				return nil, err
			case i >= 0:
				return &jobs[i], nil
			case len(jobs) == 0, bisect && jobs[0].Provenance.Offset > offset:
				high = from
			default:
				low = next
			}
		}
	}
	return nil, nil
}

// archivedRecord returns the original message of an archived job, or nil.
func (p groupPartition) archivedRecord(ctx context.Context, offset int64) (*pulsemq.Record, error) {
	job, err := archiveReader(p.readArchive).find(ctx, offset)
	if job == nil {
		return nil, err
	}
	return job.original(), nil
}

// isDead reports whether a job is dead, and not in a dead-letter topic.
func (p groupPartition) isDead(ctx context.Context, offset int64) (bool, error) {
	job, err := p.client.Admin().FindJob(ctx, pulsemq.JobQuery{Group: p.group, Topic: p.topic, Partition: p.number, Offset: offset})
	if errors.Is(err, pulsemq.ErrNotAllowed) {
		return false, nil // the lookup has moved on to the dead-letter topic
	}
	return err == nil && job.State == pulsemq.JobDead && job.DeadLetterTopic == "", err
}

// findInArchives returns a deleted message that one of the caller's queue groups has archived, or nil.
func findInArchives(ctx context.Context, c *pulsemq.Client, job JobRef) (*pulsemq.Record, error) {
	partitions, err := partitionsOf(ctx, c.Admin(), job.Topic, int64(job.Partition))
	if err != nil || job.Offset >= partitions[0].HighWatermark {
		return nil, err
	}
	groups, err := QueueGroups(ctx, c.Admin())
	if err != nil {
		return nil, err
	}
	archived, errs := InParallel(groups, func(g pulsemq.GroupListing) (bool, error) {
		p := groupPartition{c, g.Group, job.Topic, job.Partition}
		if jobs, err := p.countArchived(ctx); jobs == 0 {
			return false, err
		}
		return p.isDead(ctx, job.Offset)
	})
	if i := slices.Index(archived, true); i >= 0 {
		return groupPartition{c, groups[i].Group, job.Topic, job.Partition}.archivedRecord(ctx, job.Offset)
	}
	return nil, cmp.Or(errs...)
}

func (p groupPartition) countArchived(ctx context.Context) (int64, error) {
	page, err := p.export(ctx, proto.ExportJobsRequest{Level: countOnlyLevel})
	return page.ArchivedJobs, err
}
