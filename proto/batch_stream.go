package proto

import (
	"bufio"
	"cmp"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

// BatchStream reads a compressed batch without holding its records in memory. It is slower than
// RecordIterator and BatchFilter. Its records have no headers, and their values are empty or nil.
type BatchStream struct {
	Batch Batch
	// BufferBytesMax limits a key, and the codec's window or block. A larger one fails with BATCH_TOO_LARGE.
	BufferBytesMax int
	// RecordBytesMax limits the size of all records. A batch with more fails with CORRUPT_BATCH.
	RecordBytesMax int
}

// Each calls visit for every record, which is valid only during that call.
func (s BatchStream) Each(visit func(*Record)) error {
	return s.copyRecords(io.Discard, func(r *Record) bool { visit(r); return false })
}

// Filter is like BatchFilter.Append.
func (s BatchStream) Filter(dst []byte, keep func(*Record) bool) (out []byte, count int, err error) {
	b, latest := s.Batch, int64(0)
	packed := &sliceWriter{append(dst, b[:BatchHeaderBytes]...)}
	codec := b.Codec()
	w, err := newCompressor(codec, packed)
	if err != nil {
		return dst, 0, err
	}
	blocks := bufio.NewWriterSize(struct{ io.Writer }{w}, snappyBlockBytes) // hides ReadFrom, which can end a frame
	err = s.copyRecords(blocks, func(r *Record) bool {
		kept := keep(r)
		if kept {
			count, latest = count+1, max(latest, r.Timestamp)
		}
		return kept
	})
	if err = cmp.Or(err, blocks.Flush(), w.Close()); err != nil {
		return dst, 0, err
	}
	switch out = packed.b; count {
	case int(b.Count()):
		return append(dst, b...), count, nil
	case 0:
		out, codec = out[:len(dst)+BatchHeaderBytes], CodecNone
	}
	Batch(out[len(dst):]).finishFiltered(codec, count, latest)
	return out, count, nil
}

// copyRecords writes the encoded records for which keep returns true.
func (s BatchStream) copyRecords(to io.Writer, keep func(*Record) bool) error {
	from, err := newDecompressor(s.Batch.Codec(), s.Batch.Records(), s.BufferBytesMax)
	if err != nil {
		return s.explain(err)
	}
	// The extra byte shows whether anything follows the last record.
	in := bufio.NewReader(io.LimitReader(from, int64(s.RecordBytesMax)+1))
	origin := originOf(s.Batch)
	var r Record
	const usualHeadBytes = 128
	for left, headBytes := s.Batch.Count(), usualHeadBytes; left > 0; {
		head, readErr := in.Peek(headBytes)
		size, problem := parseRecordHead(head, &origin, &r)
		switch {
		case readErr != nil && readErr != io.EOF:
			return s.explain(readErr)
		case problem == problemEnd && len(head) < size && readErr == nil: // a long key
			if headBytes *= 2; headBytes > s.BufferBytesMax {
				return decompressTooLarge(s.Batch.Codec(), s.BufferBytesMax)
			}
			in = bufio.NewReaderSize(in, headBytes)
			continue
		case problem != problemNone:
			return s.explain(errors.New(problem.String()))
		case keep(&r):
			_, err = io.CopyN(to, in, int64(size))
		default:
			_, err = in.Discard(size)
		}
		if left, headBytes = left-1, usualHeadBytes; err != nil {
			return s.explain(err)
		}
	}
	if _, err := in.ReadByte(); err != io.EOF {
		return s.explain(cmp.Or(err, errors.New("unexpected bytes after the last record")))
	}
	return nil
}

func (s BatchStream) explain(err error) error {
	if errors.Is(err, CodeBatchTooLarge) || errors.Is(err, zstd.ErrWindowSizeExceeded) ||
		errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return decompressTooLarge(s.Batch.Codec(), s.BufferBytesMax)
	}
	return decompressCorrupt(s.Batch.Codec(), err)
}

// parseRecordHead reads a record up to the length of its value, and returns the size of the whole record.
func parseRecordHead(head []byte, o *recordOrigin, r *Record) (size int, _ recordProblem) {
	c := recordCursor{b: head}
	length, problem := c.varint32()
	if problem != problemNone || length <= 0 || c.off == len(head) {
		return 0, cmp.Or(problem, problemLength)
	}
	size = c.off + int(length)
	c.b, c.off = head[:min(size, len(head))], c.off+1 // skips the attributes
	timestampDelta, badTimestamp := c.varint64()
	offsetDelta, badOffset := c.varint32()
	key, badKey := c.nullable()
	valueBytes, badValue := c.varint32()
	if offsetDelta < 0 || offsetDelta > o.lastDelta {
		return size, problemOffsetOutside
	}
	*r = Record{Offset: o.baseOffset + int64(offsetDelta), Timestamp: o.appendTime, Key: key}
	if r.Timestamp < 0 {
		r.Timestamp = o.baseTimestamp + timestampDelta
	}
	if valueBytes != -1 {
		r.Value = []byte{}
	}
	return size, cmp.Or(badTimestamp, badOffset, badKey, badValue)
}
