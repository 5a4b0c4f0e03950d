package core

import "fmt"

// Level is a number for all that a build may write to disk and an older one cannot read: kinds of
// frames, flags, commands of the metadata, versions of states.
//
// A build reads every level that it knows. It writes only what the finalized level of its cluster
// allows, so that the release before it can start on the folder until somebody makes the upgrade
// final. A level that a release has had is closed: what comes later takes the next number.
type Level uint16

const (
	// LevelFirst is what release 0.1 reads and writes.
	LevelFirst Level = iota + 1

	// LevelCluster brings clusters and logins. A broker at this level may still be alone.
	LevelCluster

	// LevelQueues brings the attributes of messages, and all that acts on them.
	LevelQueues

	// LevelWindows brings windows of queue groups that are compacted, and that remember an open
	// circuit breaker.
	LevelWindows

	// LevelSafeguards brings the state that protects against lost history and lost jobs, and more
	// topic settings.
	LevelSafeguards

	levelNext
)

// LevelNewest is the newest level that this build reads.
const LevelNewest = levelNext - 1

// levels says, by number, what each brings and since which release.
var levels = [...]struct{ brings, since string }{
	LevelFirst:      {"standalone broker, consumer groups and queue groups", "0.1"},
	LevelCluster:    {"clusters, authentication, Kafka groups", "0.2"},
	LevelQueues:     {"schedules, TTL, deduplication, ordering by key", "0.2"},
	LevelWindows:    {"compacted queue windows, stored circuit breakers", "0.2"},
	LevelSafeguards: {"safeguards against lost history and lost jobs, more topic settings", "0.3"},
}

// A level without a description is none.
const _ = uint(len(levels) - int(levelNext))

func (l Level) String() string {
	if l < LevelFirst || l > LevelNewest {
		return fmt.Sprintf("level %d", uint16(l))
	}
	return fmt.Sprintf("level %d (%s), since %s", uint16(l), levels[l].brings, levels[l].since)
}
