// Package shard is the state machine that owns a node's partitions. It handles produces, fetches,
// pushes, offset lookups and trims. One shard also owns the metadata.
//
// A Machine is event-driven. Its event loop (shard/reactor, or a simulator) calls it on one thread.
// One iteration of that loop is a turn, and a reactor is a network thread.
//
//	Receive   a request from a reactor
//	Message   a request or response from another shard
//	Complete  a finished disk operation (JobDone: a finished job)
//	Tick      the current time, for timeouts, retention and flush intervals
//	Flush     the end of a turn: gathers writes into one journal write, sends responses
//
// It has no goroutines, channels, locks, wall clock or sockets. The same calls in the same order
// with the same clock produce the same responses in the same order. Map iteration order never
// affects the output.
//
// # A partition
//
// A localReplica holds a partition's committed state (partitionState), and serves requests from a
// copy of it (partition). The state consists of parts, such as the idempotent producers and the
// committed offsets, which parts.go lists. Each part is rebuilt by replaying the log's entries,
// which are called frames. replica_serving.go creates and drops the copy.
//
// # A produce
//
// A partition's write path is a chain in which each stage knows only the stages after it.
//
//	Receive ─> receive.go ─> inspect.go ─> delay.go ─> produce.go ─> producer_state.go: sequence
//	           partition     compressed    waits for   validates,     │
//	                         records       memory      appends        v
//	response <──────────────────────────────────────────────────── ack.go
//
// A partition's produces are acknowledged in offset order, once the log has reached the topic's
// durability level at their offsets. A duplicate takes its original's position in that queue, so it
// is never acknowledged before the original. A transactional batch also waits for its coordinator,
// so it is acknowledged outside that queue (transaction_produce.go).
//
// # A fetch
//
//	Receive ─> receive.go ─> fetch.go ─> fetch_wait.go: waits for enough data
//	                            │  ^
//	                            │  └── the reactor has sent a chunk: read the next one
//	                            v
//	                         port.Partition.Read ─> response
//
// A fetch without enough data waits on its partition, with a timer in the shard's timer wheel.
//
// A Kafka fetch of many partitions arrives as one request per shard (fetch_set.go). It does not wait.
// Watches tell the reactor when there is enough to read (fetch_watch.go).
//
// # A push
//
//	Receive ─> receive.go ─> subscription.go ─> delivery.go ─> port.Partition.Read ─> response
//	                         partitions with    one push,
//	                         unread data        with its memory
//
// Package push holds the code that subscriptions share with leases. A partition without new data is
// not in any queue.
//
// # The metadata
//
// One shard runs the metadata service, which is package metadata. The service sends each shard
// orders to create, configure, assign or delete its partitions (order.go).
//
// # In a cluster
//
// The replica*.go files also give a replica its role and decide whether it serves. Start with
// replica.go.
//
// # Bounds
//
// Every queue has a limit in limits.go, beyond which a request gets OVERLOADED with a backoff time
// (overload.go). Responses that do not fit in a reactor's ring are retried in the next turn. The
// connections' flow-control windows bound their number.
package shard
