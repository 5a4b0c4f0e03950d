// Package handover encodes what a partition's former leader sends to the current one after a planned move:
// the queue state that was only in its memory, and outcomes from Kafka share consumers. None of it is stored.
//
// Fields are unsigned varints unless they have a type. A group is its length and its name. Waits are
// nanoseconds, which the receiver counts from the message's arrival, so nothing happens early.
//
// The body of mail.MessageHandover:
//
//	body     the sender's leader epoch | sections to the end
//	section  group | priority level | window identity u64 | count, jobs | count, keys | count, shares | last: 0 or 1 | end, if last
//	jobs     base offset | records | state (window.MovedState) | attempts | wait
//	key      64-bit FNV-1a hash u64 | wait
//	share    partition | leader epoch | report number | responded | held | wanted | inherited
//	end      other keys' wait | warm-up | token wait | breaker open | evaluated | age | succeeded | failed
//
// The body of mail.MessageSettle:
//
//	body     group | count, ranges
//	range    base offset | records | attempt | outcome (proto.Settlement) | delay in milliseconds
package handover
