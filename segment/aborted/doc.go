// Package aborted decides which batches belong to aborted transactions, and removes them. Reads,
// lookups and compaction all use its Filter. ADR 23 explains the design.
//
// # Finding aborted batches
//
//   - A read replaces consecutive aborted batches with one empty batch.
//   - A flag marks each frame that has transactional batches. The producer ID is not enough to
//     identify them, because releases 0.1 and 0.2 accepted plain batches with any producer ID.
//   - A marker lists the ranges that it commits or aborts, and the stable offset after it. A
//     partition keeps the last 4,096 aborted ranges in memory. Each segment's index stores a copy
//     of the segment's aborted ranges (at most 65,536) and its last stable offset.
//   - To read older transactional batches, the broker searches the index of their segment and then
//     later indexes, until it finds a stable offset beyond those batches.
//   - Compaction stays below the stable offset and drops aborted batches. It clears the flag on
//     committed batches, so they no longer need a commit marker. It keeps each segment's last marker,
//     which ends the search. A later pass drops abort markers like tombstones, unless a replica may be
//     copying the log.
//   - A lookup of the greatest timestamp ignores aborted records. A lookup by time may return an
//     aborted record's offset, which is harmless because a consumer that starts there misses
//     nothing.
//
// # Lost entries
//
//   - A run is a transaction's batches in one partition. If log entries are missing, replay splits
//     the run there, because those entries may have ended it. A marker ends every piece of a run
//     within its ranges. If a run's marker is lost, the run stays open until its coordinator
//     reports the outcome, and is aborted if the outcome is unknown.
//   - A leader that has lost entries could write markers that omit the lost batches, which other
//     replicas still have. It therefore writes no markers for up to 5 minutes, to give a healthy
//     replica time to take over.
//   - Recovery from a newer state file does not see the lost entries. A flag in the partition's
//     stored transaction state therefore keeps the replica marked for repair, until a copy replaces
//     its log or it restarts as the only replica. A cluster that has never had a transaction stores no
//     flag, because its state files must stay readable by release 0.2.
//   - A coordinator numbers its frames, so it can tell whether corruption has destroyed any state.
//     If so, it serves nothing and waits up to 5 minutes for a healthy replica. If no replica takes
//     over, it aborts its open transactions and fences its producers.
//   - If a segment has lost entries, its index records which offsets a lost marker could have
//     covered. Reading a transactional batch there fails with CORRUPT_RECORD, compaction skips its
//     segment, and the replica is repaired from another.
package aborted
