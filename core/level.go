package core

import "fmt"

// Level is a feature level. It versions everything that a build may write to disk and an older
// build cannot read: frame kinds, flags, metadata commands and state versions.
//
// A build reads every level that it knows, and serves at LevelFloor or LevelNewest. It writes only what
// its cluster's finalized level allows, so the previous release can still open the data directory until
// the upgrade is finalized. A released level is frozen, and later changes use the next number.
type Level uint16

// The levels below LevelFloor describe stored data. Only three kinds of code compare with them: the metadata
// state machine, which replays old logs, the readers of stored formats, and the startup that migrates.
// Code that serves clients can rely on LevelFloor.
const (
	// LevelFirst is what release 0.1 reads and writes.
	LevelFirst Level = iota + 1

	// LevelCluster adds clusters and authentication. A broker at this level may be standalone.
	LevelCluster

	// LevelQueues adds message attributes and the features that use them.
	LevelQueues

	// LevelWindows adds queue group windows that are compacted and record an open circuit breaker.
	LevelWindows

	// LevelSafeguards adds state that protects against lost history and lost jobs, and more topic
	// settings.
	LevelSafeguards

	// LevelTransactions adds transactions: their coordinators' topic, markers and stored state.
	LevelTransactions

	// LevelTiering adds tiered storage: its topic settings, manifests and the bucket's state in the
	// metadata.
	LevelTiering

	// LevelMirroring adds topics that are copied from another cluster with their offsets.
	LevelMirroring

	// LevelJobs adds the formats of release 0.4, such as queue windows that hold many waiting jobs.
	LevelJobs

	// LevelOperations adds the formats of release 0.5.
	LevelOperations

	// LevelRecovery adds the formats of release 0.6, which make restarts and restores safer.
	LevelRecovery

	// LevelHandover adds the formats of release 0.7, such as the state that a leader hands to its successor.
	LevelHandover

	// LevelProgress adds the formats of release 0.8.
	LevelProgress

	// LevelIntegrity adds the formats of release 0.9.
	LevelIntegrity

	// LevelSafeDefaults adds the formats of release 0.10.
	LevelSafeDefaults

	levelNext
)

// LevelNewest is the newest level that this build reads.
const LevelNewest = levelNext - 1

// LevelFloor is the lowest level at which this build serves. It is the previous release's newest level.
// Startup migrates data of a lower level to LevelNewest (ADR 30).
const LevelFloor = LevelIntegrity

// levels lists the features of each level and the release that introduced it.
var levels = [...]struct{ brings, since string }{
	LevelFirst:        {"standalone broker, consumer groups and queue groups", "0.1"},
	LevelCluster:      {"clusters, authentication, Kafka groups", "0.2"},
	LevelQueues:       {"schedules, TTL, deduplication, ordering by key", "0.2"},
	LevelWindows:      {"more compact queue state, persistent circuit breakers", "0.2"},
	LevelSafeguards:   {"safeguards against lost messages and jobs, more topic settings", "0.3"},
	LevelTransactions: {"transactions", "0.3"},
	LevelTiering:      {"tiered storage", "0.3"},
	LevelMirroring:    {"mirroring", "0.3"},
	LevelJobs:         {"queues with many waiting jobs, filters and retry policies for queue groups", "0.4"},
	LevelOperations:   {"placement by capacity, dead jobs that outlive retention", "0.5"},
	LevelRecovery:     {"safer restarts and restores", "0.6"},
	LevelHandover:     {"leader moves that keep rate limits, more topic settings", "0.7"},
	LevelProgress:     {"partitions that move between shards, more queue state that survives restarts", "0.8"},
	LevelIntegrity:    {"atomic requeues, checks of replica moves, more producers per partition, stricter fencing and holds of groups", "0.9"},
	LevelSafeDefaults: {"safer defaults for queues, retention and permissions", "0.10"},
}

// This fails to compile if the newest level has no description.
const _ = uint(len(levels) - int(levelNext))

func (l Level) String() string {
	if l < LevelFirst || l > LevelNewest {
		return fmt.Sprintf("level %d", uint16(l))
	}
	return fmt.Sprintf("level %d (%s), since %s", uint16(l), levels[l].brings, levels[l].since)
}
