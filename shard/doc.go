// Package shard is the state machine that owns a node's partitions. It handles produces, fetches,
// pushes, offset lookups and trims. One shard also owns the metadata.
//
// A Machine is event-driven. Its event loop (shard/loop, or a simulator) calls it on one thread.
// One iteration of that loop is a turn, and a reactor is a network thread.
//
//	Receive   a request from a reactor
//	Message   a request or response from another shard
//	Complete  a finished disk operation (Job.Done: a finished job)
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
// A part's entry in parts.go also names its requests, its messages and its work in each turn.
// registry.go turns the entries into the tables that receive.go and turn.go use. The partition calls
// the hooks in port/part.go on every part that implements them.
//
// # A produce
//
// A partition's write path is a chain in which each stage knows only the stages after it.
//
//	Receive ─> receive.go ─> inspect.go ─> delay.go ─> append.go ─> ack.go ─> response
//	           partition     compressed    waits for   checks,      waits for
//	                         records       memory      appends      durability
//
// A partition's produces are acknowledged in offset order, once the log has reached the topic's
// durability level at their offsets. A duplicate takes its original's position in that queue, so it
// is never acknowledged before the original. A transactional batch also waits for its coordinator,
// so it is acknowledged outside that queue (transaction/intent/produce.go). Dead letters and due
// messages come from other shards (internal_write.go), and share the last steps of append.go.
//
// # Reads
//
// Package read serves fetches, subscriptions and offset lookups.
//
// # The metadata
//
// One shard runs the metadata service, which is package metadata. The service sends each shard
// orders to create, configure, assign or delete its partitions (metadata.go).
//
// # In a cluster
//
// The replica*.go files also give a replica its role and decide whether it serves. Start with
// replica.go.
//
// # Among a node's shards
//
// Each shard measures its load (load.go). One of them decides which partitions to move (balancer.go and
// package balance), and move.go moves them. An operator can override those decisions (balancer_steering.go).
//
// # Bounds
//
// Every queue has a limit in limits.go, beyond which a request gets OVERLOADED with a backoff time.
// Responses that do not fit in a reactor's ring are retried in the next turn. The
// connections' flow-control windows bound their number.
package shard
