package loop

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/shard/port"
)

// bucketRequestsMax limits a shard's requests to the bucket that have not been handed back.
const bucketRequestsMax = 256

// connectBucket gives a shard the ports that tiered storage needs.
func (n *Node) connectBucket(l *Loop, ports *port.Ports, memoryBytes int64) {
	if n.options.Bucket != nil {
		ports.Bucket = &bucketPort{driver: n.options.Bucket, workers: l.workers}
	}
	ports.RemoteStatus = &n.RemoteStatus
	ports.UploadSlabs = &lazyArena{node: n, loop: l, bytes: memoryBytes / 2}
	ports.ColdSlabs = &lazyArena{node: n, loop: l, bytes: memoryBytes / 2,
		limit: n.shrinking(memoryBytes/2, coldMin, n.shortfallAfterCache)}
	ports.Nonce = func() uint64 {
		id := n.topicIDs()
		return binary.BigEndian.Uint64(id[:])
	}
}

// bucketPort is one shard's port to the bucket. Finished requests return to the shard the same way
// as finished jobs, so a turn has nothing more to check. They never occupy a worker.
type bucketPort struct {
	driver  core.BucketDriver
	workers *Workers
}

// Submit starts the request, or returns false if the shard has too many in flight.
func (b *bucketPort) Submit(op *core.BucketOp) bool {
	w := b.workers
	if w.byClass[classBucket] >= bucketRequestsMax {
		return false
	}
	w.inFlight++
	w.byClass[classBucket]++
	op.BucketResult = core.BucketResult{}
	b.driver.Start(op, func(op *core.BucketOp) { w.done(shardJob{finishedRequest{op}, classBucket, w}) })
	return true
}

// finishedRequest carries a request's result back to its shard.
type finishedRequest struct{ op *core.BucketOp }

// Run is never called, because the driver has done the work.
func (finishedRequest) Run() {}

// Done calls the request's handler.
func (r finishedRequest) Done() { r.op.Handler(r.op) }

// lazyArena reserves its memory at the first use, so that a shard without tiered topics has none.
type lazyArena struct {
	node   *Node
	loop   *Loop
	bytes  int64
	limit  func() int64 // see arena.Local.Limit; may be nil
	memory *arena.Local
}

// Get returns a slab, or nil if the arena is exhausted or cannot be reserved.
func (a *lazyArena) Get(bytes int) *core.Slab {
	if a.memory == nil {
		memory, err := arena.NewLocal(a.bytes)
		if err != nil {
			a.node.options.Log.Error("cannot reserve memory for tiered storage", "error", err)
			return nil
		}
		memory.Limit(a.limit)
		if a.node.prepareArena != nil {
			a.node.prepareArena(memory)
		}
		a.memory, a.loop.memory = memory, append(a.loop.memory, memory)
		a.node.mu.Lock()
		a.node.locals = append(a.node.locals, memory)
		a.node.mu.Unlock()
	}
	return a.memory.Get(bytes)
}
