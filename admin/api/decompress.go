package api

import (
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
	uncountedBytesMax = 1 << 10
)

// Decompressor decompresses batches for all of the API's readers within one memory budget. Messages
// point into its buffers for as long as a search, tail, replay or lease needs them, so a buffer
// counts against the budget until it has been garbage collected.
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
func (d *Decompressor) Decompress(codec proto.Codec, compressed []byte) ([]byte, error) {
	for deadline := time.Now().Add(d.wait); !d.reserve(); time.Sleep(collectPause) {
		if time.Now().After(deadline) {
			return nil, proto.CodeOverloaded.Errorf(
				"other requests are using all of the API's memory for compressed messages: try again")
		}
	}
	defer d.mu.Unlock()
	records, err := proto.Decompress(nil, codec, compressed, int(d.batchBytesMax))
	if errors.Is(err, proto.CodeBatchTooLarge) {
		return nil, proto.CodeBatchTooLarge.Errorf(
			"the batch decompresses to more than %d MiB, which is the HTTP API's limit on this broker: read it with pulsectl or an SDK, or raise memory.limit",
			d.batchBytesMax>>20)
	}
	if size := int64(cap(records)); size > uncountedBytesMax {
		d.held.Add(size)
		runtime.AddCleanup(&records[:1][0], func(size int64) { d.held.Add(-size) }, size)
	}
	return records, err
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
