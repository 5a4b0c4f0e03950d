package progress

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// earliestMark is stored as the last epoch of a consumer group that was reset to the earliest offset. Until
// its next commit, the group starts at the oldest record, under any leader. It needs core.LevelRecovery.
const earliestMark = math.MinInt32

// markReset marks a consumer group's seek to the log start. Kafka's protocol has no seek, and its tools' resets
// look like any other commit, so they get no mark.
func (cs *Log) markReset(e *offsetstate.Entry) {
	at := core.Offset(e.Offset)
	if at != cs.Replica.LogStartOffset() || at >= cs.HighWatermark() || e.LastEpoch >= 0 || cs.Table.Window(e.Group) != nil {
		return
	}
	e.LastEpoch = earliestMark
}

// position returns a group's state as clients see it. A marked group is at the current log start.
func (cs *Log) position(group string) offsetstate.State {
	s, _ := cs.Table.Get(group)
	if s.LastEpoch == earliestMark && s.Offset >= 0 && cs.Table.Window(group) == nil {
		s.Offset = max(s.Offset, int64(cs.Replica.LogStartOffset()))
	}
	s.LastEpoch = cs.reportedEpoch(s.LastEpoch)
	return s
}

// logLateStart logs the offsets that were deleted between a group's reset and the start of a consumer.
func (cs *Log) logLateStart(group string) {
	stored, _ := cs.Table.Get(group)
	if start := cs.position(group).Offset; start > stored.Offset {
		cs.shard.Ports.Log.Warn("a replay skipped messages that retention had deleted", "topic", cs.Topic.Name,
			"partition", cs.Number, "first_offset", stored.Offset, "last_offset", start-1, "group", group)
	}
}
