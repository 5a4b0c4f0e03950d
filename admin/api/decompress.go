package api

import (
	"bytes"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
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
	budget, batchBytesMax int
	wait                  time.Duration

	mu        sync.Mutex // allows one batch at a time, so two cannot use the same room
	collected time.Time

	heldMu sync.Mutex // cleanups must not wait for mu
	held   int
	loan   core.Loan
}

// NewDecompressor returns a Decompressor with a budget that borrows from a pool, which may be nil.
func NewDecompressor(b core.MemoryBudget, pool *core.MemoryPool) *Decompressor {
	return &Decompressor{budget: b.Max, batchBytesMax: min(b.Max/2, 128<<20), loan: pool.Loan(b.Guaranteed),
		wait: decompressWait}
}

// Decompress is the function for pulsemq.ClientDecompressor.
func (d *Decompressor) Decompress(b proto.Batch) ([]byte, error) {
	if b.Codec() == proto.CodecNone && headersBytes(b.Records()) <= uncountedHeadersRatio*len(b) {
		return b.Records(), nil
	}
	for deadline := time.Now().Add(d.wait); ; time.Sleep(collectPause) {
		if records, err := d.attempt(b); err != errNoRoom || time.Now().After(deadline) {
			return records, err
		}
	}
}

var errNoRoom error = proto.CodeOverloaded.Errorf(
	"other requests are using all of the API's memory for compressed messages: try again")

// attempt decompresses a batch within the memory that is free now. If that is too little, it runs
// the garbage collector, which returns unused buffers to the budget.
func (d *Decompressor) attempt(b proto.Batch) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	room := min(d.room(), d.batchBytesMax)
	records, err := ownRecords(b, room)
	size := headersBytes(records)
	tooLarge := errors.Is(err, proto.CodeBatchTooLarge) || size > room
	if tooLarge && room < d.batchBytesMax {
		if time.Since(d.collected) >= collectPause {
			runtime.GC()
			d.collected = time.Now()
		}
		return nil, errNoRoom
	}
	if tooLarge {
		return nil, proto.CodeBatchTooLarge.Errorf(
			"the batch's messages or headers need more memory than this broker's HTTP API allows (%d MiB per batch): read the batch with pulsectl or an SDK, or raise memory.limit",
			d.batchBytesMax>>20)
	}
	size += cap(records) + int(b.Count())*parsedRecordBytes
	if err == nil && cap(records) > uncountedBytesMax {
		d.hold(size)
		runtime.AddCleanup(&records[:1][0], d.hold, -size)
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

// room returns how much of the budget is free.
func (d *Decompressor) room() int {
	d.heldMu.Lock()
	defer d.heldMu.Unlock()
	return min(d.budget, d.loan.Limit()) - d.held
}

func (d *Decompressor) hold(bytes int) {
	d.heldMu.Lock()
	defer d.heldMu.Unlock()
	d.held += bytes
	d.loan.Use(d.held)
}
