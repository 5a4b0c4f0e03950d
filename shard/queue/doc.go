// Package queue implements queue groups on a shard. It leases individual records to a group's
// members (workers), stores the outcomes, and writes permanently failed records to a dead-letter
// topic.
//
// # A lease
//
//	LEASE ─> lease.go ─> deliver.go ─> grant.go ─> frame.go ─> response
//	         adds the    picks the     reads and    stores the
//	         consumer    next worker   trims        attempt counts
//
//	SETTLE ─> settle.go ─> frame.go ─> response
//	          checks the   stores the
//	          leases       outcomes
//
// A new job is leased before it is committed, so that it needs only one commit (early_lease.go). Acks share
// that commit under load (ack_wait.go), or if nobody waits for them (ack_deferral.go).
// On a slow link, leases expire later (transit.go).
// A single broker writes an ack again if the disk has lost it (lost_ack.go).
//
// A consumer is one worker's subscription to one partition. To settle a record is to ack, nack,
// reject or release it.
//
// group.go holds the shared state: a group in one partition, with its window, which tracks the
// unfinished records (package window) within the limits of capacity.go. Package window's
// documentation draws a job's states. The state changes of one turn go to the partition's progress log
// (package progress) as a single entry. A record that fails permanently then goes to dead_letter_writer.go,
// which asks a partition of the dead-letter topic to store it.
//
// Without a dead-letter topic, the record stays in the window (dead.go) until it would hold something back,
// and then moves to an archive (package archive). An ack in a transaction holds
// the record until the transaction ends (reserve.go). Leases exist only in memory, except for those of
// HTTP workers (hand_off.go). After a planned move, the old leader sends its leases and rate limits to the new
// one (handover.go), and forwards the outcomes of Kafka share consumers (forward.go).
//
// # Which record is next
//
//	isolate.go            keeps suspected poison jobs apart, one partition at a time (isolate_turn.go)
//	settings.go           the group's settings and retry policy, from the metadata
//	level.go              a window for each priority level, and the round robin between them
//	scan.go               reads ahead for keys, priorities and the filter (classifier.go)
//	filter.go             which records are jobs for the group, also after a change (filter_change.go)
//	permits.go            a partition's side of the group-wide limits
//	breaker.go            a partition's side of the circuit breaker
//	limiter.go            the coordinator's side of both; wraps package limit
//
// A group without settings on a topic without priorities has one level, no scanner and no permits.
package queue
