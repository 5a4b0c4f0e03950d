package api

import (
	"bytes"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// decompressWait is how long a reader waits for memory. It is shorter than the client's
	// keepalive, because a queue consumer decompresses on its connection's goroutine.
	decompressWait = 2 * time.Second

	// A client needs about this much memory for a record and a header, however small they are.
	parsedRecordBytes = 160
	parsedHeaderBytes = 96
	// uncountedHeadersRatio exempts an uncompressed batch whose parsed headers are at most so many
	// times its size. The reader's buffer limit bounds those.
	uncountedHeadersRatio = 4
)

// Decompressor decompresses batches for all of the API's readers within one memory budget. Messages
// point into its buffers for as long as a search, tail, replay or lease needs them, so a buffer
// counts against the budget until it has been garbage collected. So do the records and headers that
// are parsed from it. A fixed share for each reader would be too small for ordinary batches.
type Decompressor struct {
	budget        *memory.Collected
	batchBytesMax int
	wait          time.Duration
}

// NewDecompressor returns a Decompressor with a budget that borrows from a pool, which may be nil.
func NewDecompressor(pool *memory.Pool) *Decompressor {
	budget := pool.Collected(memory.APIBatches)
	return &Decompressor{budget: budget, batchBytesMax: min(budget.Max()/2, 128<<20), wait: decompressWait}
}

// Decompress is the function for pulsemq.ClientDecompressor.
func (d *Decompressor) Decompress(b proto.Batch) (records []byte, err error) {
	if b.Codec() == proto.CodecNone && headersBytes(b.Records()) <= uncountedHeadersRatio*len(b) {
		return b.Records(), nil
	}
	d.budget.Allocate(d.wait, func(room int) bool {
		records, err = d.attempt(b, min(room, d.batchBytesMax))
		return err != errNoRoom
	})
	return records, err
}

var errNoRoom error = proto.CodeOverloaded.Errorf(
	"other requests are using all of the API's memory for compressed messages: try again")

// attempt decompresses a batch within the given memory.
func (d *Decompressor) attempt(b proto.Batch, room int) ([]byte, error) {
	records, err := ownRecords(b, room)
	size := headersBytes(records)
	tooLarge := errors.Is(err, proto.CodeBatchTooLarge) || size > room
	if tooLarge && room < d.batchBytesMax {
		return nil, errNoRoom
	}
	if tooLarge {
		return nil, proto.CodeBatchTooLarge.Errorf(
			"the batch's messages or headers need more memory than this broker's HTTP API allows (%d MiB per batch): read the batch with pulsectl or an SDK, or raise memory.limit",
			d.batchBytesMax>>20)
	}
	if err == nil {
		d.budget.Track(records, size+int(b.Count())*parsedRecordBytes)
	}
	return records, err
}

// ownRecords returns a batch's uncompressed records in a buffer that nothing else uses.
func ownRecords(b proto.Batch, bytesMax int) ([]byte, error) {
	if bytesMax <= 0 {
		return nil, proto.CodeBatchTooLarge
	}
	if b.Codec() == proto.CodecNone {
		return bytes.Clone(b.Records()), nil
	}
	return proto.Decompress(nil, b.Codec(), b.Records(), bytesMax)
}

// headersBytes estimates the memory that a client needs for the parsed headers of records.
func headersBytes(records []byte) (size int) {
	for range proto.AllHeaders(records) {
		size += parsedHeaderBytes
	}
	return size
}
