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
//
// # While a reader waits
//
//   - A native FETCH gets OVERLOADED after its maximum wait, or after a second if that is longer.
//   - A Kafka Fetch gets an empty result for the partition. Its other partitions continue, as a
//     subscription's do.
//   - A queue group counts no attempt. It reports STORAGE_ERROR only to workers that hold no leases,
//     because a worker may drop its prefetched jobs after an error. It reports nothing for a retry that
//     local jobs may pass, because the workers would back off. A worker gets the error no sooner than
//     queue.ack.timeout.ms after its last job.
//   - Lag metrics never wait. They estimate a record's age from the manifest.
//
// Only the leader reads from the bucket. It also does so if uploaded records are corrupt on its own
// disk. A follower returns NOT_LEADER to native clients. To Kafka clients, it names the leader as the
// preferred replica instead, because librdkafka 2.0 keeps asking the same follower after that error. It
// does the same whenever it cannot serve a fetch.
//
// # Memory and read-ahead
//
// A block is safe from eviction for two seconds after it arrives, or until a reader reaches its end.
// Partitions take turns, and a download that waits for memory blocks those after it, so that a 16 MiB
// frame gets its turn.
//
// Read-ahead starts when a reader moves on to a second block, and doubles up to four requests of 4 MiB.
// Sequential readers share three quarters of the cache for it. It stops while any reader's download is
// queued.
package cold
