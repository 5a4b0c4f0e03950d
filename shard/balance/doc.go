// Package balance decides which partitions to move between a node's shards (ADR 8). It has no clock and does no
// I/O. Package shard measures the work, and makes the moves.
package balance
