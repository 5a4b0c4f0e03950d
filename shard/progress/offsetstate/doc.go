// Package offsetstate holds a partition's state for the groups that read it: each group's offset, and
// the owner that may commit it. It is a pure state machine over the entries of state frames
// (docs/adr/0017-consumer-groups.md):
//
//	payload  version u8 (1) | entries to the end
//	entry    kind u8 | group: length uvarint, bytes | body: length uvarint, bytes
//
// An entry of kind 6 stages another entry in a transaction (intent.go). Its body is:
//
//	producer ID i64 | epoch i16 | number i32 | the other entry's kind u8 | the other entry's body
//
// An entry of kind 7 changes the states of dead letters (mark.go). Its group is empty, and its body is:
//
//	log start offset i64 | ranges to the end: base i64 | next i64 | state u8
//
// Entries take effect in log order once they are stored. An entry's effect depends only on the
// table, never on the request that caused it, so replay produces the same table.
//
// The other kinds have these bodies:
//
//	1 commit  owner epoch i64 | offset i64 | last epoch i32 | time i64 | metadata
//	2 own     owner epoch i64; always synced
//	3 seek    as for a commit
//	4 delete  empty
//	5 queue   see package window
//	8 count   the topic's partitions i64; its group is empty (partition_count.go)
package offsetstate
