package proto

import "fmt"

// Record is one message. A nil key or value is null, which is distinct from empty.
type Record struct {
	Offset    int64
	Timestamp int64 // Unix milliseconds
	Key       []byte
	Value     []byte
	Headers   []Header
}

// Header is a name and value attached to a record. Names may repeat, and order is preserved. A nil
// value is null.
type Header struct {
	Key   []byte
	Value []byte
}

// RecordIterator iterates over the records of a batch.
//
//	for it.Reset(batch, limit); it.Next(); {
//		use(it.Record())
//	}
//	err := it.Err()
//
// The zero value is ready to use. A reused iterator does not allocate once its buffers have grown.
type RecordIterator struct {
	origin recordOrigin
	cursor recordCursor
	raw    rawRecord
	record Record
	left   int    // records still to come
	index  int    // index of the next record to read
	buffer []byte // decompressed records, reused between batches
	err    error
}

// Reset starts iterating over a batch from NextBatch or ParseBatch. It decompresses compressed
// records into at most recordBytesMax bytes. Uncompressed records are read in place. It returns the
// same error as Err.
func (it *RecordIterator) Reset(b Batch, recordBytesMax int) error {
	it.ResetDecompressed(b, b.Records())
	if codec := b.Codec(); codec != CodecNone && it.left > 0 {
		plain, err := Decompress(it.buffer[:0], codec, b.Records(), recordBytesMax)
		if err != nil {
			it.left, it.err = 0, err
			it.cursor = recordCursor{}
			return err
		}
		it.buffer = plain
		it.cursor = recordCursor{b: plain}
	}
	return nil
}

// IgnoreAppendTime makes the current batch's records have the timestamps that they were sent with.
func (it *RecordIterator) IgnoreAppendTime() { it.origin.appendTime = -1 }

// ResetDecompressed is like Reset for a batch whose records the caller has already decompressed.
func (it *RecordIterator) ResetDecompressed(b Batch, records []byte) {
	it.index, it.left, it.err = 0, int(b.Count()), nil
	it.origin = originOf(b)
	it.cursor = recordCursor{b: records}
}

// Next advances to the next record. It returns false at the end or at the first corrupt record.
func (it *RecordIterator) Next() bool {
	if it.left == 0 {
		if it.err == nil && it.cursor.off != len(it.cursor.b) {
			it.err = it.problem(CodeCorruptBatch,
				fmt.Sprintf("%d unexpected bytes after the last record", len(it.cursor.b)-it.cursor.off))
		}
		return false
	}
	if problem := it.cursor.nextOf(&it.origin, &it.raw, &it.record); problem != problemNone {
		it.left, it.err = 0, it.problem(CodeCorruptBatch, problem.String())
		it.cursor = recordCursor{}
		return false
	}
	it.left--
	it.index++
	return true
}

func (it *RecordIterator) problem(code Code, text string) error {
	return &BatchError{Code: code, Record: it.index, Offset: it.cursor.off, Problem: text}
}

// Record returns the current record, which is valid until the next call to Next. Its byte slices
// alias the batch. For a compressed batch, they alias the iterator's buffer and are valid until the
// next Reset.
func (it *RecordIterator) Record() *Record { return &it.record }

// Err returns the error that ended the iteration, or nil if all records were read.
func (it *RecordIterator) Err() error { return it.err }
