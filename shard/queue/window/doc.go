// Package window tracks a queue group's progress in one partition: which records are settled, which
// can be leased, and how often each was delivered. It is a pure state machine
// (docs/adr/0025-queues.md) with no access to clocks, disks or workers.
//
//	           low                              high
//	 settled    | some settled, some not         |  never leased
//	------------+--------------------------------+---------------
//	            |<--- a Window holds these ----->|
//
// Each record has a durable state. Only stored Ops change it, in log order, so a replay reaches the
// same state. A record also has an in-memory mark, which shows who leases it and until when, or
// that an op for it is in flight. Only the code that set a mark may touch a marked record. A record
// therefore has at most one op in flight, and the ops of a frame can be sorted and merged.
//
// Ops are stored in the bodies of cursor entries of kind 5:
//
//	body  owner epoch varint | time varint | ops to the end
//	op    level u4, kind u4 | base offset, from the next of the op before: varint | records uvarint | what the kind has:
//
//	kind         has                                          what becomes of the records
//	1 begin      identity u64                                 the window begins at base, with none
//	2 lease      attempts uvarint                             delivered that often, with this time
//	3 settle                                                  done
//	4 retry      attempts uvarint, until varint               available, or delayed until then
//	5 die        reason u8, text: length uvarint, bytes       on the way to the dead-letter topic
//	6 mark dead  reason u8, text                              dead, until somebody takes them out
//	7 add level  identity u64                                 the level's window begins at base
//	8 compact                                                 each run of settled ones takes one slot (slot.go)
//	9, 10                                                     nothing: the group's circuit breaker is open, closed
//	11 fail      as retry, then reason u8, text               as with retry, and the text is their last error
//
// An op that does not apply to a record's state is ignored. A settled record stays settled.
//
// A group has a window for each priority level. Where levels or keys matter, a gate (gate.go,
// key.go, lock.go) decides which of the available records may be claimed.
package window
