// Package limit enforces a queue group's limits across all of its partitions: records in flight,
// deliveries per second, and the failure rate that opens its circuit breaker. It is a pure state
// machine (docs/adr/0020-queue-order-and-limits.md).
//
//	partition ── Report: in flight, wanted, outcomes ──> Limiter, on the group's coordinator
//	          <── permits, or why there are none ───────
//
// A permit allows one delivery of one record. A report carries a partition's current state rather
// than a delta, so the next report makes up for a lost one, and nothing has to be stored.
package limit
