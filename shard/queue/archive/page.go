package archive

import (
	"bytes"
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Job is a dead job in the archive.
type Job struct {
	deadletter.Provenance
	Position int64 // its offset in the archive

	key, value uint64 // hashes; 0 if the field is null, or the page has no hashes
	superseded bool   // it must not be requeued; see keyCheck
}

// jobPage is a group's jobs in the archive offsets [from, to).
type jobPage struct {
	group    string
	from, to int64        // decode lowers to if the page is full
	requeue  window.Range // the original offsets of the jobs to put in batch, as new messages
	export   bool         // batch gets all of the jobs, unchanged
	compress bool         // batch gets the codec that its first job is stored with
	hashes   bool         // the jobs in batch get the hashes of their keys and values

	jobs  []Job
	batch proto.Batch // nil if it would be empty
	bytes int         // read from the archive
}

// read is a step that fills a page.
func (a *Archiver) read(page *jobPage, next func()) {
	request := mail.Message{Kind: mail.MessageReadArchive, Body: binary.BigEndian.AppendUint64(nil, uint64(page.from))}
	a.ask(request, func(response *mail.Message) {
		batches := bytes.Clone(response.Body)
		page.to = min(page.to, int64(response.NextOffset()))
		a.decode(page, batches, next)
	})
}

// decode is a step that fills a page from batches.
func (a *Archiver) decode(page *jobPage, batches []byte, next func()) {
	var failure *proto.Error
	if !a.partition.Shard.Ports.Workers.Submit(&port.WorkerStep{Work: func() {
		if err := page.decode(batches); err != nil {
			failure = proto.CodeCorruptRecord.Errorf("archived dead jobs cannot be decoded: %v", err)
		}
	}, Then: func() {
		if a.continues(failure) {
			next()
		}
	}}) {
		a.finish(errBusy)
	}
}

// decode runs on a worker goroutine.
func (p *jobPage) decode(batches []byte) (err error) {
	var builder proto.BatchBuilder
	builder.Reset(proto.CodecNone)
	if !p.export {
		builder.UseAttributes()
	}
	for p.bytes = len(batches); len(batches) > 0 && err == nil; {
		var batch proto.Batch
		if batch, batches, err = proto.NextBatch(batches); err == nil && batch.BaseOffset() < p.to {
			err = p.decodeBatch(batch, &builder)
		}
	}
	if err == nil && builder.Count() > 0 {
		p.batch, err = builder.Build()
	}
	return err
}

func (p *jobPage) decodeBatch(batch proto.Batch, builder *proto.BatchBuilder) error {
	if err := batch.ValidateCRC(); err != nil {
		return err
	}
	var records proto.RecordIterator
	if err := records.Reset(batch, core.DecompressedBytesMax); err != nil {
		return err
	}
	for records.Next() && records.Record().Offset < p.to {
		r := records.Record()
		job, err := deadletter.ParseProvenance(r.Headers)
		if err != nil {
			return err
		}
		if r.Offset < p.from || job.Group != p.group {
			continue
		}
		found := Job{Provenance: job, Position: r.Offset}
		if p.export || p.requeue.Base <= job.Offset && job.Offset < p.requeue.Next {
			message := *r
			if !p.export {
				message = requeuedMessage(r, &job)
			}
			if p.compress && builder.Count() == 0 {
				builder.Reset(batch.Codec())
			}
			if builder.Count() > 0 && builder.BytesWith(&message) > readBytesMax {
				p.to = r.Offset
				break
			}
			if err := builder.Append(&message); err != nil {
				return err
			}
			if p.hashes {
				found.key, found.value = fieldHash(r.Key), fieldHash(r.Value)
			}
		}
		p.jobs = append(p.jobs, found)
	}
	return records.Err()
}

// requeuedMessage returns the message that runs an archived job again, as the replay of a dead letter would.
func requeuedMessage(r *proto.Record, job *deadletter.Provenance) proto.Record {
	attributes, _ := proto.AttributesOf(r.Headers) // the broker wrote them
	headers := attributes.AppendHeaders(deadletter.AppendUserHeaders(nil, r.Headers), nil)
	return proto.Record{Timestamp: job.Timestamp, Key: r.Key, Value: r.Value,
		Headers: append(headers, proto.Header{Key: []byte(proto.HeaderGroup), Value: []byte(job.Group)})}
}
