package backup

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Batch limits. A single larger record may exceed them.
const (
	batchBytes   = 256 << 10
	batchRecords = 1000
)

// recordBytesMax limits a batch after decompression, both when a backup reads it from the broker and when a restore
// reads it from a file. It exceeds the broker's limit, which applies only to the batches that the broker validates.
const recordBytesMax = 2 * core.DecompressedBytesMax

// writer appends records to a partition's file.
type writer struct {
	*Partition
	file    file
	builder proto.BatchBuilder
	base    int64         // base offset of the current batch
	kind    attributeKind // kind of the current batch
}

// attributeKind is the kind of batch that a record's headers require.
type attributeKind uint8

const (
	attributesNone   attributeKind = iota
	attributesActive               // the attributes take effect after a restore
	attributesInert                // lookalike headers, or a scheduled or dead-lettered message
)

// kindOf infers from a record's headers whether they were in effect. Both a dead letter and a
// replayed job name a group, but only the replayed job is restricted to it.
func kindOf(headers []proto.Header) attributeKind {
	deadLetter := slices.ContainsFunc(headers, func(h proto.Header) bool {
		return string(h.Key) == deadletter.HeaderReason
	})
	switch a, err := proto.AttributesOf(headers); {
	case err != nil, a.Scheduled(), deadLetter:
		return attributesInert
	case len(a.ID) > 0, a.ExpiresAt != 0, a.Priority != 0, len(proto.ReplayGroupOf(headers)) > 0:
		return attributesActive
	}
	return attributesNone
}

// newWriter opens a partition's file and truncates any data left by an unfinished backup.
func newWriter(files fileSystem, name string, p *Partition) (*writer, error) {
	f, err := files.OpenFile(name, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil && size < p.Bytes {
		err = fmt.Errorf("%s is truncated (%d of %d bytes); back up to a new directory", name, size,
			p.Bytes)
	}
	if err == nil {
		err = f.Truncate(p.Bytes)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	w := &writer{Partition: p, file: f}
	w.builder.Reset(proto.CodecZstd)
	return w, nil
}

// add appends a record. If inert is set, its headers are known to have no effect.
func (w *writer) add(r *pulsemq.Record, inert bool) error {
	// A restore could not send proto.NoTimestamp.
	record := proto.Record{Timestamp: max(0, r.Timestamp.UnixMilli()), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, proto.Header{Key: []byte(h.Key), Value: h.Value})
	}
	count, kind := w.builder.Count(), kindOf(record.Headers)
	if inert {
		kind = attributesInert
	}
	if r.Offset != w.base+int64(count) || count == batchRecords ||
		w.builder.BytesWith(&record) > batchBytes ||
		kind|w.kind == attributesActive|attributesInert || w.LeftOut.contain(r.Offset) != w.LeftOut.contain(w.base) {
		if err := w.flush(); err != nil {
			return err
		}
		w.base = r.Offset
	}
	if w.kind |= kind; kind == attributesActive {
		w.builder.UseAttributes()
		w.Attributes = true
	}
	return w.builder.Append(&record)
}

func (w *writer) flush() error {
	if w.builder.Count() == 0 {
		return nil
	}
	batch, err := w.builder.Build()
	if err != nil {
		return err
	}
	batch.SetBaseOffset(w.base)
	if err := checkSize(batch); err != nil {
		return fmt.Errorf("the message at offset %d could not be restored: %w", w.base, err)
	}
	_, err = w.file.WriteAt(batch, w.Bytes)
	w.Bytes += int64(len(batch))
	if w.Records += int64(batch.Count()); w.LeftOut.contain(w.base) {
		w.LeftOutRecords += int64(batch.Count())
	}
	w.CRC = crc32.Update(w.CRC, crc32.IEEETable, batch)
	w.BatchBytesMax = max(w.BatchBytesMax, len(batch))
	w.UncompressedBytesMax = max(w.UncompressedBytesMax, w.builder.Bytes())
	w.builder.Reset(proto.CodecZstd)
	w.kind = attributesNone
	return err
}

func (w *writer) close() error { return errors.Join(w.flush(), w.file.Sync(), w.file.Close()) }

// readBatches calls each for every batch in a partition's file. It fails if the file is incomplete
// or corrupt.
func readBatches(files fileSystem, name string, p *Partition, each func(proto.Batch) error) error {
	f, err := files.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	in, sum := bufio.NewReader(f), uint32(0)
	for at := int64(0); at < p.Bytes; {
		head, err := in.Peek(proto.BatchHeaderBytes)
		if err != nil && err != io.EOF { // a truncated file fails validation below
			return err
		}
		size, _ := proto.BatchBytes(head)
		data := make([]byte, max(0, min(size, int64(p.BatchBytesMax), recordBytesMax)))
		n, err := io.ReadFull(in, data)
		if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return err
		}
		batch, err := proto.Batch(data[:n]), proto.ValidateHeader(data[:n], n) // as it is sent
		if err == nil {
			err = batch.ValidateCRC()
		}
		if err != nil {
			return fmt.Errorf("%s is corrupt at byte %d: %w", name, at, err)
		}
		at, sum = at+size, crc32.Update(sum, crc32.IEEETable, batch)
		if err := each(batch); err != nil {
			return err
		}
	}
	if sum != p.CRC {
		return fmt.Errorf("%s is corrupt: its checksum does not match the manifest", name)
	}
	return nil
}

// readRecords is like readBatches, for each record.
func readRecords(files fileSystem, name string, p *Partition, each func(*proto.Record) error) error {
	var records proto.RecordIterator
	return readBatches(files, name, p, func(b proto.Batch) (err error) {
		for err = records.Reset(b, recordBytesMax); err == nil && records.Next(); {
			err = each(records.Record())
		}
		return cmp.Or(err, records.Err())
	})
}
