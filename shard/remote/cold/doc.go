// Package cold reads the records that are only in the bucket, through a cache that all partitions of
// a shard share.
//
// A read follows the partition's manifest through its pages to an object's header, and from there to
// a block. Each of those is an item of the cache. The read stops at the first item that is missing,
// queues it, and returns its port.Download. The reader waits for that, and then reads again.
//
//	queued ──> downloading ──> verifying ──> ready
//	   ^            │              │
//	   └─ backoff <─┴──────────────┴──> failed
//
// Timeouts, server errors and the first sight of a corrupt frame lead to backoff. An error that needs
// an operator leads to failed, which readers see as STORAGE_ERROR. Only a frame that is corrupt in two
// downloads, or was corrupt when it was uploaded, lets a reader skip records. Queue groups skip only the
// latter (port.PatientReader).
package cold
