// Package background schedules all disk work other than journal commits, so that it doesn't delay
// them (ADR 7).
//
// A commit waits for whatever the disk has accepted before it, including writes that have completed
// but are still in the disk's cache. While small producers are active, background work therefore
// goes to the disk in small pieces, and a piece of writes ends with an fsync. All shards and workers
// share one window, which limits the cost of the pieces at the disk. The latency of commits steers
// its size. Work that falls behind is under pressure, and may use a larger window. While only large
// batches wait for the disk, only reads are limited (ADR 7).
//
//	Scheduler   one per node: whether to limit work, and the window
//	ticket      a place in the node's line for the window
//	Queue       one per shard: splits chains of operations, and measures commits
//	Files       the same for workers, which use blocking I/O
package background
