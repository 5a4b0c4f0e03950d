// Package limit counts for the limits of a queue group over all of its partitions: records in
// flight, deliveries a second, and the failures that open its circuit breaker. It is a pure state
// machine (docs/adr/0051-queue-order-and-limits.md).
//
//	partition ── Report: holds, wants, outcomes ──> Limiter, beside the group's coordinator
//	          <── permits, or why there are none ──
//
// A permit allows one delivery of one record. A report says how things are, not how they have
// changed, so the next one makes up for any that is lost, and nothing has to be stored.
package limit
