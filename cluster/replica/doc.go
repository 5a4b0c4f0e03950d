// Package replica manages a node's copies of partitions. It is the only writer of their logs, and
// it alone decides which state an entry is in:
//
//	appended   in this node's log, with an offset, but not yet acknowledged to anyone
//	committed  guaranteed to stay, at the requested durability: the client may get its response
//	visible    committed and at least written to the file: consumers may read it
//
// The broker appends to and queries a Replica. On a single broker, an entry is committed once the
// local log has stored it. The rest of this package replicates partitions across a cluster, and
// Replicated connects that protocol to a log of the storage engine.
//
// # The replication protocol
//
// The protocol is Raft without elections. The cluster metadata, itself one Raft group, assigns
// each partition's leader. A leader assignment has four parts:
//
//   - The epoch is Kafka's leader epoch. It is the Raft term of the entries that the leader writes.
//   - The leader is the node that accepts writes in that epoch.
//   - The voters are the replicas that count toward a quorum. Any set may follow any other.
//   - The base is the voters of the last active epoch, so a majority of the base has every
//     committed entry. An epoch becomes active once a majority of its voters has its first entry.
//
// A new leader first collects promises. A promise is a replica's durable commitment to reject
// earlier leaders. The leader then opens its epoch by appending the epoch's first entry.
//
//	metadata ──assign──> leader ──request──> base and voters   they fence earlier leaders
//	                      leader <─response── {promise, log end, start of each term}
//	                      leader copies the newest log in a majority of the base, opens the epoch
//	                      leader ──entries──> followers         in parallel with its own write
//	                      leader <─ack─────── durable index     a majority commits
//	metadata <──report─── leader                                the epoch becomes active
//
// The rules:
//
//  1. A replica makes a promise durable before it reports it. From then on it rejects lower epochs,
//     and any other leader of the same epoch.
//  2. Logs are compared by the term and index of their last entries. A leader opens its epoch once
//     a majority of the base has promised and none of their logs is newer than its own.
//  3. A leader commits only through entries of its own epoch. They must be stored by a majority of
//     the voters and, until the epoch is active, by a majority of the base too.
//  4. A follower accepts an entry only if its log has the leader's preceding entry. It truncates
//     only where terms differ, never because a late message is short, and never committed entries.
//  5. A node leads only epochs higher than any it has promised, so an epoch and index always
//     identify the same entry. A restart or the loss of its log's tail ends its leadership.
//  6. A replica that may have lost acknowledged entries is suspect. It promises and stores entries,
//     but does not count toward the majority in rule 2 until it has caught up to where the
//     leader's log ended when the replica first heard from it.
//  7. A leader confirms its leadership with a quorum before it reports the latest state, because
//     it may have been replaced.
//  8. A leader discards an entry that it cannot read, or that its followers have no room for, only
//     if no leader can have committed that entry: either no majority of the base can have it, or
//     this leader wrote it and did not commit it, and no other leader has committed anything since.
//  9. A follower deletes its log to free space only if an entry after its log's end is committed.
//
// # Where to look
//
// State implements these rules and nothing else: leader_assignment.go, promise.go, open.go, follow.go,
// commit.go, confirm.go, suspect.go, install.go, discard.go. explorer_test.go visits every state
// that small clusters can reach, and tools/repo/mutants removes the rules one by one.
//
// A shard is a broker thread that owns some of the partitions. Its Replicator drives their States
// and does all I/O through Ports, once per turn (one iteration of the shard's event loop). About
// once a second it also runs a periodic check, which retries requests.
//
//	replicator.go       the order of work in a turn, and the callbacks to the shard
//	send.go             batches a leader's entries per remote shard, and handles the acks
//	receive_entries.go  appends batches to a follower's logs, and acks them
//	fence.go            promises, finding where logs diverge, fetching a new leader's missing tail
//	restart.go          elections in which a replica may have started from a disk snapshot
//	copied_dir.go       replicas in a data directory that is known to be a copy
//	catch_up.go         log reads for lagging followers
//	log_copy.go         a follower copies the whole log, like Raft's InstallSnapshot, if the leader
//	                    no longer has the entries that it needs, or a part if its own log is corrupt
//	log_copy_source.go  the leader's side of that copy
//	refill.go           lets the shard fill an empty log from the bucket before an epoch opens
//	repair.go           decides whether a copy would repair a corrupt log
//	compare_losses.go   pools the records of replicas that are all corrupt
//	move_check.go       checks that a move deletes no replica with records that the others lack
//	lost_state.go       keeps a leader that has skipped corrupt entries from serving
//	replace.go          lets a replica that cannot be opened start over
//	shard_move.go       finds a follower's shard, and moves a replica to another one
//	full.go             followers whose disks are full
//	throttle.go         the copy rate limit for learners (new replicas that do not vote yet)
//	unclean.go          unclean elections, and replicas that return after one
//	followers.go        a leader's followers and learners, and their lag
//	confirm_round.go    leadership confirmations, like Raft's ReadIndex
//	tick.go             commit indexes of idle partitions, loss of quorum, retries
//	idle.go             skips idle partitions in the periodic check
//	message.go          the wire format of all messages other than entries
//
// The storage engine calls the encoded form of an entry a frame. A link is a shard's connection to
// another node, and its credit is the number of bytes that flow control still lets it send.
//
// When a link breaks, the leader assumes that nothing in flight has arrived. After
// reconnecting it asks for the follower's position again and resends from where the logs diverge.
// Followers ignore duplicates.
package replica
