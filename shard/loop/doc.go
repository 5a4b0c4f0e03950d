// Package loop drives shard machines. Each shard has one pinned thread that runs its event loop,
// along with the ring buffers, disk driver and wakers that the machine sees only as interfaces. A
// turn is one iteration of the loop, a kick wakes a parked thread, and a reactor in the diagram is
// a network thread.
//
//	          requests (SPSC, one per reactor)          messages (SPSC, one per other shard)
//	reactor ──────────────────────────> Loop <────────────────────────── Loop
//	   ^                                 │ turn: Tick, Receive, Message, Complete, Job.Done, Flush
//	   └── responses (SPSC), one kick ───┤
//	                                     └──> DiskDriver ──> Park until a completion, a kick or a timer
//
// Start builds a node: it opens the data directory, recovers every shard's store and the metadata,
// opens the partitions, and returns once the node is serving. Each store is recovered on the thread
// that later serves it, because an io_uring instance belongs to the thread that created it.
//
// An idle loop spins for a while before it parks, because a parked thread takes about 100 µs to
// wake up. The spin time adapts to whether spinning has paid off. Without a spare CPU, a loop never
// spins (see Spin), and other threads may run its turns while it is parked (inline.go).
package loop
