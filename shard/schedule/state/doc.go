// Package state holds the state that a schedule topic derives from its log: where its pending
// messages are stored, which are released or canceled, and its recurring schedules. It is a pure
// state machine driven by ops.
//
// The payload of a state frame is a list of ops, and so is a snapshot. Numbers are zigzag varints.
//
//	op  kind u8 | the kind's numbers | length | bytes
//
//	kind           numbers                                           bytes
//	1 block        run, offset, count, bytes, last due, last offset
//	2 consume      run, offset of a block, index in it
//	3 sorted       below, due, offset
//	4 released     below, due, offset
//	5 stage        offset, partition, count, due
//	6 delivered    offset
//	7 sequence     sequence
//	8 cancel       below, 0 (key), 1 (ID), 2 (all) or 3 (below-1)    the key or ID
//	9 forget       count
//	10 set                                                           an ALTER_SCHEDULE request
//	11 recur       due, next due                                     the schedule's name
//	12 index       offset, partition, count, due, index, last due
//	13 copy        from, below, due, offset                          the source's topic ID
//	14 lane        as for index, then 1 (delayed) or 2 (recurring)
package state
