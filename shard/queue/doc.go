// Package queue implements queue groups on a shard. It leases individual records to a group's
// members (workers), stores the outcomes, and writes permanently failed records to a dead-letter
// topic.
//
// # A lease
//
//	LEASE ─> lease.go ─> deliver.go ─> grant.go ─> frame.go ─> response
//	         adds the    picks the     reads and    stores the
//	         share       next worker   filters      attempt counts
//
//	SETTLE ─> settle.go ─> frame.go ─> response
//	          checks the   stores the
//	          leases       outcomes
//
// group.go holds the shared state: a group in one partition, with its window (package window). The
// state changes of one turn go into a single frame, together with the offsets of the partition's
// other groups. A record that fails permanently then goes to dead_letter_writer.go, which asks a
// partition of the dead-letter topic to store it.
//
// # Which record is next
//
//	settings.go           the group's settings, from the metadata
//	level.go              a window for each priority, and the round robin between them
//	scan.go               reads ahead for keys and priorities (classifier.go), for the window's gate
//	permits.go            a partition's side of the group-wide limits
//	breaker.go            a partition's side of the circuit breaker
//	limiter.go            the coordinator's side, around package limit
//
// A group without settings on a topic without priorities has one level, no scanner and no permits.
package queue
