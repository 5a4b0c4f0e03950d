package jobstate

import (
	"cmp"
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

const (
	archiveBatchBytes = 128 << 10
	// PieceBytesMax limits the part of a large value that one request carries.
	PieceBytesMax = 512 << 10
)

// ArchivedJob identifies a dead job in a group's archive.
type ArchivedJob struct {
	Offset int64 // in its topic
	Page   int64 // a position in the archive from which ReadArchive finds it
}

// ReadArchive calls visit for a group's archived jobs from a position on. It returns the position at which to
// continue later, and the number of jobs in the whole archive at the end.
func (p Partition) ReadArchive(ctx context.Context, group string, from int64,
	visit func(ArchivedJob, *proto.Record) error) (next, jobs int64, _ error) {
	var records proto.RecordIterator
	for {
		var page proto.ExportJobsResponse
		err := p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ExportJobsRequest{Group: group, TopicID: id, Partition: p.Number, FromOffset: from, Archive: true}
		}, &page)
		if err != nil || !page.More {
			return from, page.ArchivedJobs, err
		}
		for err = records.Reset(page.Archived, core.DecompressedBytesMax); err == nil && records.Next(); {
			var job deadletter.Provenance
			if job, err = deadletter.ParseProvenance(records.Record().Headers); err == nil {
				err = visit(ArchivedJob{job.Offset, from}, records.Record())
			}
		}
		if err = cmp.Or(err, records.Err()); err != nil {
			return 0, 0, err
		}
		from = page.NextOffset
	}
}

// ArchiveWriter adds jobs to a group's archive. It fails with pulsemq.ErrStaleEpoch if another process changes
// the archive.
type ArchiveWriter struct {
	Partition
	Group  string
	Stored State // the group's state in the partition

	builder proto.BatchBuilder
}

// Add adds a record from ReadArchive. It may wait for Flush.
func (w *ArchiveWriter) Add(ctx context.Context, r *proto.Record) error {
	if w.builder.BytesWith(r) > archiveBatchBytes {
		if err := w.Flush(ctx); err != nil {
			return err
		}
	}
	return w.builder.Append(r)
}

// Flush stores the jobs that have been added.
func (w *ArchiveWriter) Flush(ctx context.Context) error {
	if w.builder.Count() == 0 {
		return nil
	}
	batch, err := w.builder.Build()
	checksum := proto.CRC(batch)
	for start := 0; err == nil && start < len(batch); start += PieceBytesMax {
		err = w.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ImportJobsRequest{Group: w.Group, TopicID: id, Partition: w.Number, OwnerEpoch: w.Stored.Epoch,
				Layout: w.Stored.Layout, Archived: &proto.ArchivedBatch{JobsBefore: w.Stored.Archived,
					BatchBytes: uint32(len(batch)), BatchChecksum: checksum, PieceStart: uint32(start),
					Piece: batch[start:min(len(batch), start+PieceBytesMax)]}}
		}, new(proto.ImportJobsResponse))
	}
	if err == nil {
		w.Stored.Archived += int64(batch.Count())
		w.builder = proto.BatchBuilder{}
	}
	return err
}
