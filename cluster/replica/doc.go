// Package replica is a node's copies of partitions. It is the only writer of their logs, and the
// only one who says what is appended, committed and visible:
//
//	appended   in the log of this node, with an offset; nobody has been told
//	committed  it stays, at the durability that is asked for: the client may be answered
//	visible    committed, and written at least: consumers may read it
//
// Replica is what the shard appends to and asks. On a single broker what its own log has reached
// is committed. The rest of this package makes the replicas of a cluster agree; Replicated joins
// it to a log of the storage engine.
//
// # How replicas agree
//
// It is Raft without elections. The cluster's metadata, which are one Raft group, appoint for each
// partition {epoch, leader, voters, base}: what Kafka calls a leader epoch and its replicas. The
// epoch is the term of the entries that its leader writes. The base are the voters of the last
// epoch that became active, so a majority of them holds everything that was committed. Any set
// of voters may follow any other.
//
//		metadata ──appoint──> leader ──ask──> base and voters      who promises takes nothing older
//		                      leader <─answer─ {promise, end of log, where its terms begin}
//		                      leader: copies the newest log among a majority of the base, opens the epoch
//		                      leader ──entries──> followers        before they are on disk here
//		                      leader <─ack─ durable up to there    a majority commits
//		metadata <──holds──── leader                               the epoch becomes active
//
//	 1. A promise is durable before anybody is told of it. After it nothing of a lower epoch is taken,
//	    and nothing of another leader of the same one.
//	 2. Logs are compared by the term and index of their ends. A leader opens its epoch when a
//	    majority of the base has promised, and no log among them is newer than its own.
//	 3. It commits by entries of its own epoch, held by a majority of the voters and, until the epoch
//	    is active, of the base too.
//	 4. An entry is taken only behind the one that its leader has before it. A log is cut where terms
//	    differ, never because a late message is short, and never below what is committed.
//	 5. A node leads only epochs above all that it has promised: one epoch and index never have two
//	    contents. A restart or a lost tail ends its leadership.
//	 6. A replica that may have lost what it acknowledged is suspect: it promises and stores, and does
//	    not count until it holds what the leader had when they met.
//	 7. A leader asks for confirmations before it says what is newest: others may have followed it.
//	 8. A leader discards an entry that it cannot read, or that its followers have no room for, only
//	    if no majority of the base can hold it.
//	 9. A follower deletes its log to make room only if an entry after its end is committed.
//
// # Where to look
//
// State holds these rules and does nothing else: appointment.go, promise.go, open.go, follow.go,
// commit.go, confirm.go, suspect.go, install.go, discard.go. explorer_test.go visits every state
// that small clusters can reach, and tools/mutants takes the rules out one by one.
//
// Replicator drives the States of a shard through its Ports, for all partitions of a turn at once:
//
//	replicator.go  the turn: what is settled when, and what the owner hears
//	ship.go        a leader's frames into one batch for each shard of another node; their acks
//	intake.go      a follower's batches into its logs, and when they are acked
//	fence.go       promises, where two logs part, the tail that a new leader lacks
//	catch_up.go    followers that are behind are read for, within a quarter of a link's credit
//	fill.go        a follower copies the log when entries are gone, or its own is damaged;
//	               fill_source.go is the leader's side, repair.go finds out whether it would help
//	full.go        followers whose disks are full
//	throttle.go    the rate at which learners are filled
//	unclean.go     the end of the wait for suspects, and replicas that return after it
//	followers.go   who follows a leader, learners among them, and how far each is behind
//	newest.go      confirmations
//	tick.go        commit indexes of idle partitions, silent majorities, second attempts
//	idle.go        partitions that ticks pass over
//	message.go     what replicas say beside entries, byte by byte
//
// Nothing is known to have arrived when a link breaks. The leader asks again on the next one, and
// sends what lies behind the point where the logs part. What is sent twice is taken once.
package replica
