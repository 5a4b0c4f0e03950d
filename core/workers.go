package core

// Job is CPU-heavy or blocking work that a shard offloads: decompression, timestamp lookups in
// batches, compaction and scrubbing. It works on copies, or on sealed files through an FS, and
// never on the shard's own state.
type Job interface {
	// Run does the work on a worker.
	Run()
	// Done is called on the shard that submitted the job, after Run.
	Done()
}

// Workers is the interface to the bounded worker pool.
type Workers interface {
	// Submit queues the job, or returns false if the pool's queue is full. The caller then keeps
	// the job and retries on its next turn.
	Submit(Job) bool
}
