// Package balance decides which partitions to move between a node's shards (ADR 8). It has no clock and does no
// I/O. Package shard measures the work, and makes the moves.
//
// A plan relieves one shard. Afterward, every shard that it touches has clearly less work than that shard had, in
// each of the recent periods. A steady load therefore reaches a placement for which there is no plan.
//
// A load that keeps changing could justify a new plan each time. A partition that has already moved twice must
// therefore also pay off in the long average, in which such changes cancel out.
package balance
