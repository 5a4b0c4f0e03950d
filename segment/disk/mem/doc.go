// Package mem is an in-memory file system that can lose the same data as a real one. The simulator
// and every crash test run on it. It has one FS, the blocking view, and a Driver per shard over the
// same state, and is deterministic for a given seed.
//
// It tracks durable state alongside the state that programs see:
//
//	file    pages      what a read returns
//	        durable    what the last sync made safe
//	        unsynced   the versions of each page since then, oldest first
//	dir     entries    what a lookup finds
//	        durable    what SyncDir made safe
//	        changes    creates, renames and unlinks since then, in their order
//
// Crash copies the file system as it would be after a power failure. Depending on the seed, it
// keeps, drops or tears unsynced data, sector by sector and entry by entry. Kill simulates a crash
// of the process alone, where the caches survive. In both cases, operations in flight may or may
// not have taken effect.
//
// Faults are rules (fault.go): the nth operation of a kind on a path fails, is delayed, writes too
// little, or flips a bit. Each rule counts its hits, so that a test can require that every injected
// fault has surfaced. A test that must see or count every operation uses Intercept.
//
// The driver enforces the port's contract: alignment, no reuse of an operation in flight, no change
// of a buffer while it is being written, no close of a file in use.
package mem
