package proto

import "encoding/binary"

// NoTimestamp is the timestamp of a record that has none. Only Kafka producers and mirrors can store
// such a record.
//
// The timestamps in a stored batch's header are never negative, because released brokers and SDKs
// reject such a batch. A batch that begins with NoTimestamp is therefore stored with a base timestamp
// of 0, and its records keep their timestamps.
const NoTimestamp = -1

// AppendRebased appends a copy of the batch that has a base timestamp of 0 and a max timestamp that
// is not negative. Its records have the same timestamps as before. Nothing is appended if the records
// are invalid or exceed recordBytesMax bytes.
func (b Batch) AppendRebased(dst []byte, recordBytesMax int) ([]byte, error) {
	area := b.Records()
	if b.Codec() != CodecNone && b.Count() > 0 {
		var err error
		if area, err = Decompress(nil, b.Codec(), area, recordBytesMax); err != nil {
			return dst, err
		}
	}
	f := BatchFilter{left: make([]byte, 0, len(area))}
	var r rawRecord
	c := recordCursor{b: area}
	for i := range int(b.Count()) {
		from := c.off
		if problem := c.next(&r); problem != problemNone {
			return dst, &BatchError{Code: CodeCorruptBatch, Record: i, Offset: c.off, Problem: problem.String()}
		}
		f.left = appendWithDeltas(f.left, area[from:c.off], b.BaseTimestamp()+r.timestampDelta, r.offsetDelta)
	}
	if c.off != len(area) {
		return dst, batchErrorf(CodeCorruptBatch, BatchHeaderBytes,
			"%d unexpected bytes after the last record", len(area)-c.off)
	}
	header, latest := [BatchHeaderBytes]byte(b), max(0, b.MaxTimestamp())
	binary.BigEndian.PutUint64(header[batchBaseTimestampAt:], 0)
	binary.BigEndian.PutUint64(header[batchMaxTimestampAt:], uint64(latest))
	return f.encode(dst, header[:], int(b.Count()), latest)
}

// appendWithDeltas appends a valid record with other deltas.
func appendWithDeltas(dst, record []byte, timestampDelta int64, offsetDelta int32) []byte {
	c := recordCursor{b: record}
	c.varint32() // the length
	c.off++      // the attributes
	c.varint64() // the timestamp delta
	c.varint32() // the offset delta
	rest := record[c.off:]
	dst = appendVarint(dst, int64(1+sizeVarint(timestampDelta)+sizeVarint(int64(offsetDelta))+len(rest)))
	dst = appendVarint(appendVarint(append(dst, 0), timestampDelta), int64(offsetDelta))
	return append(dst, rest...)
}
