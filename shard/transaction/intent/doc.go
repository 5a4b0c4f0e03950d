// Package intent keeps a data partition's transaction state.
//
// An intent is one transaction's work in the partition: a run (the batches of one producer ID and
// epoch), a staged offset, or reserved jobs. It is identified by where it starts in the log, and it
// is open until a marker names it. Readers stop at the first offset of the oldest open run.
//
// # Joins
//
// The leader appends an intent immediately, and meanwhile asks the transaction's coordinator to
// register it. That request is a join. A write is acknowledged once it is committed and its join is
// granted, so a transaction that commits includes every acknowledged write. If the coordinator
// rejects the join, the partition aborts the intent itself. A leader repeats the join of each open
// intent when it starts serving and every ten seconds, so no intent stays open forever.
//
// A repeated join has no transactional ID, so the coordinator cannot tell who wrote the intent. A
// write is therefore appended only once its producer is known to own that ID (owner.go).
//
// # Markers
//
// A marker is written even if it ends no intents. Committing it proves that this node was still the
// leader, and that no other leader has the intent. An intent accepts no more batches once its
// marker is appended. Readers, staged offsets and reserved jobs see the outcome once the marker is
// committed.
//
// Every replica fsyncs a marker before it acknowledges it. On a replicated topic that does not use
// fsync, the leader appends a marker without intents after each turn's transactional writes, which
// makes those writes durable on a quorum.
//
// # Lost log entries
//
// If the log has lost entries, an intent that seems open may have lost its marker. Registering it
// again could commit it with a later transaction. Such an intent is in doubt: it accepts no batches,
// and its join only asks for the outcome. It is aborted if the coordinator no longer knows the
// outcome.
//
// The missing entries may also have ended one run and started the producer's next. Replay therefore
// always starts a new run after missing entries. If the batches did belong to the earlier run, the
// new run has the wrong ID. To handle this, a marker also lists the offset ranges of its runs, and
// ends every piece of a run within them.
//
// A leader that has lost entries writes no markers while a healthy replica may still take over. A
// replica's state files record such a loss until a copy from another replica has repaired it.
package intent
