// Package transaction has no code. It describes and models the protocol that its subpackages implement.
//
// A transaction makes records in any partitions, consumer offsets and job acknowledgements take
// effect together or not at all. Transactions are atomic but not ordered, and a commit becomes
// visible one partition at a time.
//
// # Terms
//
// A transactional ID names a producer across its restarts. It hashes to a partition of
// core.TransactionsTopic, whose leader is the ID's coordinator (package coordinator). The
// coordinator gives the ID a producer ID and an epoch. The producer ID contains the coordinator's
// partition number, so a data partition can find the coordinator from a batch alone.
//
// An intent is a transaction's work in one partition (package intent). It is a run of batches, a
// staged offset, or a set of reserved jobs. It is identified by its producer ID and epoch, and by the
// place in the log where it starts.
//
// A log entry is committed once it is fsynced, by a quorum in a cluster.
//
// # A transaction takes two fsyncs
//
//	client             partition                   coordinator
//	  |---- write ------->|                             |
//	  |                   |---------- join ------------>|
//	  |             fsync the intent           fsync the registration      (1, in parallel)
//	  |<------- ok -------|<-------- granted -----------|
//	  |                   |                             |
//	  |---------------------- commit ------------------>|
//	  |                   |                    fsync the decision          (2)
//	  |<----------------------- ok ---------------------|
//	  |                   |<--------- marker -----------|
//	  |             fsync the marker
//	  |                   |------------ ok ------------>|
//
// A partition appends an intent at once, and asks the coordinator to register it. This request is
// the join. The client's write succeeds when the intent is committed and the join is granted. If the
// join is rejected, the partition aborts the intent itself.
//
// The commit or abort is one entry in the coordinator's log, the decision. The coordinator then
// sends each partition a marker, which names the intents that it ends. A marker that arrives late or
// twice therefore cannot end a later transaction.
//
// # No transaction can hang
//
// The coordinator aborts a transaction when it times out, when another producer initializes its ID,
// when an operator asks, or when an SDK's connection closes. A new coordinator keeps the deadlines,
// looks for the SDKs' connections, and resends the unfinished markers. A partition's leader repeats the join of every open intent
// when it starts, and regularly after that, so it also ends intents that no coordinator knows.
//
// # Nothing removes a part of a transaction
//
// Retention and trims stop at the oldest open run. A reset or deletion of a group waits for the
// group's intents. A commit aborts if one of the transaction's topics was deleted. A partition stores
// a write only after the coordinator has confirmed who owns its producer ID. Only the last holder of
// a forgotten ID can resume it. The model in model_test.go checks these rules (ADR 23).
//
// # Late requests
//
// Ending a transaction normally raises the epoch, which fences every late request. Older Kafka
// clients keep one epoch for many transactions, and announce their partitions with
// AddPartitionsToTxn. Such an epoch is called explicit, and has three more safeguards:
//
//   - A join needs an open transaction that has added the partition. A staged offset must carry the
//     transaction's number within the epoch.
//   - AddPartitionsToTxn waits until its partitions have committed the epoch's earlier markers.
//   - A request from a new connection is challenged: it gets a retriable error, and only its retry
//     takes effect. A client never retries on a connection that it has abandoned.
//
// The coordinator keeps each ID's last outcome, so a repeated commit or abort gets the same response.
//
// # Reading
//
// A partition's stable offset is the first offset of the oldest run whose marker is not yet
// committed. Consumers stop there, so a long transaction also delays later plain messages in its
// partitions. The broker filters out aborted batches, so consumers need no support for transactions.
// Only Kafka's read_uncommitted consumers read further, and see aborted records.
//
// # Lost history
//
// After pulsectl cluster abandon, a coordinator's log may lack entries that were committed. The
// coordinator then aborts its open transactions and retires all its producer IDs. A transaction that
// was in flight can end up partly committed.
//
// If corruption has destroyed one of a coordinator's frames, the coordinator stops answering requests
// and waits for a healthy replica to take over. If there is none, it recovers in the same way as
// after pulsectl cluster abandon.
package transaction
