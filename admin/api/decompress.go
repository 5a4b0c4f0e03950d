package api

import (
	"bytes"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// decompressWait is how long a reader waits for memory. It is shorter than the client's
	// keepalive, because a queue consumer decompresses on its connection's goroutine.
	decompressWait = 2 * time.Second
	collectPause   = 50 * time.Millisecond
	// uncountedBytesMax exempts small buffers, for which the runtime may never run a cleanup.
	uncountedBytesMax = 64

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
// are parsed from it.
type Decompressor struct {
	budget, batchBytesMax int64
	wait                  time.Duration

	mu        sync.Mutex // allows one batch at a time, so only one can overshoot the budget
	collected time.Time
	held      atomic.Int64
}

// NewDecompressor returns a Decompressor for a broker with the given memory.limit.
func NewDecompressor(memoryLimit int64) *Decompressor {
	return &Decompressor{budget: memoryLimit / 8, batchBytesMax: min(memoryLimit/16, 128<<20),
		wait: decompressWait}
}

// Decompress is the function for pulsemq.ClientDecompressor.
func (d *Decompressor) Decompress(b proto.Batch) ([]byte, error) {
	if b.Codec() == proto.CodecNone && headersBytes(b.Records()) <= uncountedHeadersRatio*int64(len(b)) {
		return b.Records(), nil
	}
	for deadline := time.Now().Add(d.wait); !d.reserve(); time.Sleep(collectPause) {
		if time.Now().After(deadline) {
			return nil, proto.CodeOverloaded.Errorf(
				"other requests are using all of the API's memory for compressed messages: try again")
		}
	}
	defer d.mu.Unlock()
	records, err := d.ownRecords(b)
	size := headersBytes(records)
	if errors.Is(err, proto.CodeBatchTooLarge) || size > d.batchBytesMax {
		return nil, proto.CodeBatchTooLarge.Errorf(
			"the batch's messages or headers need more than %d MiB of memory, which is the HTTP API's limit on this broker: read the batch with pulsectl or an SDK, or raise memory.limit",
			d.batchBytesMax>>20)
	}
	size += int64(cap(records)) + int64(b.Count())*parsedRecordBytes
	if err == nil && cap(records) > uncountedBytesMax {
		d.held.Add(size)
		runtime.AddCleanup(&records[:1][0], func(size int64) { d.held.Add(-size) }, size)
	}
	return records, err
}

// ownRecords returns a batch's uncompressed records in a buffer that nothing else uses.
func (d *Decompressor) ownRecords(b proto.Batch) ([]byte, error) {
	if b.Codec() == proto.CodecNone {
		return bytes.Clone(b.Records()), nil
	}
	return proto.Decompress(nil, b.Codec(), b.Records(), int(d.batchBytesMax))
}

// headersBytes estimates the memory that a client needs for the parsed headers of records.
func headersBytes(records []byte) (size int64) {
	for range proto.AllHeaders(records) {
		size += parsedHeaderBytes
	}
	return size
}

// reserve returns true, with d.mu locked, if the budget has room. Otherwise it runs the garbage
// collector, which returns unused buffers to the budget.
func (d *Decompressor) reserve() bool {
	d.mu.Lock()
	if d.held.Load() < d.budget {
		return true
	}
	defer d.mu.Unlock()
	if time.Since(d.collected) >= collectPause {
		runtime.GC()
		d.collected = time.Now()
	}
	return false
}
