package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Archived holds the dead jobs that a topic's groups had archived at its last backup. Their messages may be gone,
// so a restore gives them offsets of their own, below those of the partition's messages.
type Archived struct {
	Run  int              `json:"run"` // as in Scheduled; 0 if there were none
	File Partition        `json:"file"`
	Jobs map[uint32]int64 `json:"jobs"` // by partition
}

func (a *Archived) file(dir, topicID string) string {
	return filepath.Join(dir, topicID, fmt.Sprintf("archived-%d.batches", a.Run))
}

// backUpArchived writes new files, which take effect once the manifest refers to them.
func (j *Job) backUpArchived(ctx context.Context, m *Manifest, groups map[pulsemq.TopicID][]Group) (map[pulsemq.TopicID]Archived, error) {
	all := map[pulsemq.TopicID]Archived{}
	topics, err := j.describe(ctx)
	for _, d := range topics {
		if !hasStates(groups[d.ID]) {
			continue
		}
		a := Archived{Run: 1, Jobs: map[uint32]int64{}}
		if before := m.topic(d.Name); before != nil {
			a.Run += before.Archived.Run
		}
		if err := j.copyArchived(ctx, &a, &d, groups[d.ID]); err != nil {
			return nil, fmt.Errorf("dead jobs of topic %s: %w", d.Name, err)
		}
		all[d.ID] = a
	}
	return all, err
}

func (j *Job) copyArchived(ctx context.Context, a *Archived, d *pulsemq.TopicDescription, groups []Group) error {
	name := a.file(j.Dir, d.ID.String())
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	w, err := newWriter(name, &a.File)
	if err != nil {
		return err
	}
	for _, g := range groups {
		for number, s := range g.states {
			add := func(job jobstate.ArchivedJob, r *proto.Record) error {
				if s.IsDead(job.Offset) {
					return nil
				}
				record := pulsemq.Record{Offset: w.Next, Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}
				for _, h := range r.Headers {
					record.Headers = append(record.Headers, pulsemq.Header{Key: string(h.Key), Value: h.Value})
				}
				w.Next++
				a.Jobs[number]++
				return w.add(&record, true)
			}
			if err == nil {
				_, _, err = jobstate.Native(j.Client.Admin(), d.Name, number, j.Timeout).ReadArchive(ctx, g.Name, 0, add)
			}
		}
	}
	return errors.Join(err, w.close())
}

// reserveOffsets makes a new topic's partitions begin after the offsets of their archived jobs.
func (j *Job) reserveOffsets(ctx context.Context, t *Topic) error {
	d, err := j.describeTopic(ctx, t.Name)
	if err == nil {
		err = j.setMirror(ctx, t, true)
	}
	for number, jobs := range t.Archived.Jobs {
		if err == nil {
			_, err = within(ctx, j, func(ctx context.Context) (int64, error) {
				gap := []proto.Batch{proto.AppendEmptyBatch(nil, 0, jobs, -1)}
				if _, err := j.Client.Admin().MirrorBatches(ctx, t.Name, d.ID, number, gap); err != nil {
					return 0, err
				}
				return j.Client.Admin().DeleteRecords(ctx, t.Name, number, jobs)
			})
		}
	}
	return cmp.Or(err, j.setMirror(ctx, t, false))
}

func (j *Job) restoreArchived(ctx context.Context, t *Topic) error {
	w, next := new(jobstate.ArchiveWriter), map[uint32]int64{}
	add := func(r *proto.Record) error {
		job, err := deadletter.ParseProvenance(r.Headers)
		if err != nil {
			return err
		}
		if job.Group != w.Group || job.Partition != w.Number {
			p, stored, err := j.storedJobs(ctx, t, job.Group, job.Partition)
			if err = cmp.Or(err, w.Flush(ctx)); err != nil {
				return err
			}
			w = &jobstate.ArchiveWriter{Partition: p, Group: job.Group, Stored: *stored}
		}
		for i, h := range r.Headers {
			if string(h.Key) == deadletter.HeaderOffset {
				r.Headers[i].Value = strconv.AppendInt(nil, next[job.Partition], 10)
			}
		}
		next[job.Partition]++
		return w.Add(ctx, r)
	}
	var records proto.RecordIterator
	if err := readBatches(t.Archived.file(j.Dir, t.ID), &t.Archived.File, func(b proto.Batch) (err error) {
		for err = records.Reset(b, core.DecompressedBytesMax); err == nil && records.Next(); {
			err = add(records.Record())
		}
		return cmp.Or(err, records.Err())
	}); err != nil {
		return err
	}
	return w.Flush(ctx)
}
