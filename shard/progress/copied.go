package progress

import (
	"math"

	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// A mirror copies an offset with a seek whose last epoch is 0, which no leader has. It recognizes its copies by
// reading that epoch back. Some Kafka consumers commit with epoch 0 too, so a copy is stored with a mark instead.

// copiedMark is stored as the last epoch of a copied offset. Release 0.8 reads it as -1.
const copiedMark = math.MinInt32 + 2

// markCopy marks a seek if it is a copy.
func markCopy(e *offsetstate.Entry) {
	if e.LastEpoch == 0 {
		e.LastEpoch = copiedMark
	}
}

// reportedEpoch returns a stored last epoch as clients see it. It is 0 only for a copy.
func reportedEpoch(stored int32) int32 {
	switch {
	case stored == copiedMark:
		return 0
	case stored <= 0:
		return -1
	}
	return stored
}
