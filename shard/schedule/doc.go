// Package schedule delivers messages at their scheduled times. Until then they are stored in a
// topic's schedule topic, whose single partition holds a log-structured merge tree inside its
// ordinary replicated log (ADR 22):
//
//	producers ─> batches ─intake─> memtable ─flush─> runs <─┐ merge
//	                                  │                │ └──┘
//	                                  └────release─────┘<── recurring schedules
//	                                          │
//	                                  staged batches ─outbox─> partitions of the topic
//
// The blocks of runs and the staged batches are records in that log. They take effect with the
// state frame that follows them, whose ops update the table in package state. Every replica keeps
// the table. Only the leader runs the engine, which is rebuilt from the table and the log whenever
// it starts.
//
// Sorting and reading each use 1/64 of memory.limit, and at least 4 MiB per shard, which all topics share. On a
// full disk, the scheduler stops merging, and begins no flush that needs space. Leaders that write between two
// reports of a full follower can together exceed its room for deliveries. The limit for a follower's backlog then
// applies.
package schedule
