// Package jobarchive reads and writes a queue group's archive of dead jobs, for backups and mirrors (ADR 25).
package jobarchive

import (
	"cmp"
	"context"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

const archiveBatchBytes = 128 << 10

// Job identifies a dead job in a group's archive.
type Job struct {
	Offset int64 // in its topic
	Page   int64 // a position in the archive from which Read finds it
}

// Read calls visit for a group's archived jobs from a position on. It returns the position at which to
// continue later, and the number of jobs in the whole archive at the end.
func Read(ctx context.Context, p jobstate.Partition, group string, from int64,
	visit func(Job, *proto.Record) error) (next, jobs int64, _ error) {
	return eachPage(ctx, p, group, from, proto.ArchiveViewMessages, func(at int64, page *proto.ExportJobsResponse) error {
		return eachJob(at, page.Archived, visit)
	})
}

// List is like Read, but transfers no messages. Each job's Page is its own position.
func List(ctx context.Context, p jobstate.Partition, group string, from int64, visit func(Job)) (next, jobs int64, _ error) {
	return eachPage(ctx, p, group, from, proto.ArchiveViewEntries, func(_ int64, page *proto.ExportJobsResponse) error {
		for _, e := range page.Entries {
			visit(Job{Offset: e.Offset, Page: e.Position})
		}
		return nil
	})
}

// Remaining returns the jobs from List that are still at their positions.
func Remaining(ctx context.Context, p jobstate.Partition, group string, jobs []Job) (kept []Job, err error) {
	_, _, err = eachPage(ctx, p, group, 0, proto.ArchiveViewSpans, func(_ int64, page *proto.ExportJobsResponse) error {
		for _, s := range page.Spans {
			for ; len(jobs) > 0 && jobs[0].Page < s.NextPosition; jobs = jobs[1:] {
				if jobs[0].Page >= s.BasePosition {
					kept = append(kept, jobs[0])
				}
			}
		}
		return nil
	})
	return kept, err
}

func eachPage(ctx context.Context, p jobstate.Partition, group string, from int64, view proto.ArchiveView,
	visit func(at int64, page *proto.ExportJobsResponse) error) (next, jobs int64, _ error) {
	for {
		var page proto.ExportJobsResponse
		err := p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ExportJobsRequest{Group: group, TopicID: id, Partition: p.Number, FromOffset: from, Archive: true, View: view}
		}, &page)
		if err != nil || !page.More {
			return from, page.ArchivedJobs, err
		}
		if err := visit(from, &page); err != nil {
			return 0, 0, err
		}
		from = page.NextOffset
	}
}

func eachJob(page int64, batch proto.Batch, visit func(Job, *proto.Record) error) (err error) {
	if len(batch) == 0 {
		return nil
	}
	var records proto.RecordIterator
	for err = records.Reset(batch, core.DecompressedBytesMax); err == nil && records.Next(); {
		var job deadletter.Provenance
		if job, err = deadletter.ParseProvenance(records.Record().Headers); err == nil {
			err = visit(Job{Offset: job.Offset, Page: page}, records.Record())
		}
	}
	return cmp.Or(err, records.Err())
}

// Writer adds jobs to a group's archive. It fails with pulsemq.ErrStaleEpoch if another process changes
// the archive.
type Writer struct {
	jobstate.Partition
	Group  string
	Stored jobstate.State // the group's state in the partition

	builder proto.BatchBuilder
}

// Add adds a record from Read. It may wait for Flush.
func (w *Writer) Add(ctx context.Context, r *proto.Record) error {
	if w.builder.BytesWith(r) > archiveBatchBytes {
		if err := w.Flush(ctx); err != nil {
			return err
		}
	}
	return w.builder.Append(r)
}

// Flush stores the jobs that have been added.
func (w *Writer) Flush(ctx context.Context) error {
	if w.builder.Count() == 0 {
		return nil
	}
	batch, err := w.builder.Build()
	checksum := proto.CRC(batch)
	for start := 0; err == nil && start < len(batch); start += jobstate.PieceBytesMax {
		err = w.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ImportJobsRequest{Group: w.Group, TopicID: id, Partition: w.Number, OwnerEpoch: w.Stored.Epoch,
				Layout: w.Stored.Layout, Archived: &proto.ArchivedBatch{JobsBefore: w.Stored.Archived,
					BatchBytes: uint32(len(batch)), BatchChecksum: checksum, PieceStart: uint32(start),
					Piece: batch[start:min(len(batch), start+jobstate.PieceBytesMax)]}}
		}, new(proto.ImportJobsResponse))
	}
	if err == nil {
		w.Stored.Archived += int64(batch.Count())
		w.builder = proto.BatchBuilder{}
	}
	return err
}
