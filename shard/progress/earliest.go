package progress

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// earliestMark is stored as the last epoch of a consumer group that was reset to the earliest offset. Until
// its next commit, the group starts at the oldest record, under any leader. It needs core.LevelRecovery.
const earliestMark = math.MinInt32

// prepareReset adjusts a reset to the earliest offset, which may have aged out since the client looked it
// up. It reports whether e is such a reset.
func (cs *Log) prepareReset(e *offsetstate.Entry, queue bool, by mail.Reader) bool {
	at, start := core.Offset(e.Offset), cs.Replica.LogStartOffset()
	outdated := cs.WasEarliest(at, by) && !cs.Topic.Config.Mirror // a mirror learns the new start from the error
	if at != start && !outdated || at >= cs.HighWatermark() || e.LastEpoch >= 0 {
		return false
	}
	if queue {
		e.Offset = int64(start)
		return true
	}
	cs.RememberEarliest(at, by)
	if view := cs.shard.Ports.View(); view != nil && view.Level() >= core.LevelRecovery {
		e.LastEpoch = earliestMark
	}
	return true
}

// rememberStart lets a group's new owner read from the earliest offset, if the group may start there.
func (cs *Log) rememberStart(s *offsetstate.State) {
	if s.Offset < 0 {
		cs.RememberEarliest(cs.Replica.LogStartOffset(), mail.ReaderNative)
	} else if s.LastEpoch == earliestMark {
		cs.RememberEarliest(core.Offset(s.Offset), mail.ReaderNative)
	}
}

// logLateStart logs the offsets that kafkaState made a group skip, if e is the group's first commit since.
func (cs *Log) logLateStart(known *offsetstate.State, e *offsetstate.Entry) {
	if from := core.Offset(known.Offset); known.LastEpoch == earliestMark && e.Offset > known.Offset && cs.AgedOut(from) {
		cs.LogSkipped(from, min(core.Offset(e.Offset), cs.Replica.LogStartOffset()))
	}
}

// kafkaState returns a group's state for a Kafka client. A group that was reset to the earliest offset is
// at the current log start, because sarama compares the two and applies its reset policy without fetching.
func (cs *Log) kafkaState(group string) offsetstate.State {
	s, _ := cs.Table.Get(group)
	if s.LastEpoch == earliestMark && s.Offset >= 0 && cs.Table.Window(group) == nil {
		if cs.AgedOut(core.Offset(s.Offset)) {
			s.Offset = int64(cs.Replica.LogStartOffset())
		}
		cs.RememberEarliest(core.Offset(s.Offset), mail.ReaderKafka)
	}
	s.LastEpoch = max(s.LastEpoch, -1)
	return s
}
