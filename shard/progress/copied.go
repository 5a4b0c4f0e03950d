package progress

import (
	"math"

	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// A mirror copies an offset with a seek whose last epoch is 0, which no leader has. It recognizes its copies by
// reading that epoch back. Some Kafka consumers commit with epoch 0 too, so a copy is stored with a mark instead.
// That needs core.LevelIntegrity.

// copiedMark is stored as the last epoch of a copied offset.
const copiedMark = math.MinInt32 + 2

// markCopy marks a seek if it is a copy.
func (cs *Log) markCopy(e *offsetstate.Entry) {
	if e.LastEpoch == 0 {
		e.LastEpoch = copiedMark
	}
}

// reportedEpoch returns a stored last epoch as clients see it. It is 0 only for copies.
func (cs *Log) reportedEpoch(stored int32) int32 {
	switch stored {
	case copiedMark:
		return 0
	case 0:
		return -1
	}
	return max(stored, -1)
}
