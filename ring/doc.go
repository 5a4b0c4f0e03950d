// Package ring connects two pinned threads with a bounded single-producer, single-consumer queue
// (SPSC), and a Waker that wakes the consumer.
//
//	producer                                  consumer
//	   Push, Push, Push ──> [ | | |x|x|x| ] ──> Pop until empty
//	   Kick once per batch ──> eventfd ───────> PrepareToPark, recheck, park, Unpark
//
// Pinned threads do not use Go channels. A handoff through a channel involves the scheduler on both
// sides and takes tens of microseconds, while a ring costs two cache lines.
//
// Every ring is bounded. Push returns false when the ring is full; the producer
// keeps the value and applies its own backpressure.
package ring
