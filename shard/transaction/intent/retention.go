package intent

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Retention must not delete the start of a run that can still commit. It must not delete it right
// after the commit either, because the run has blocked the consumers. They get as much time to catch
// up as the run was open.

// catchUpMax limits that time. It also limits State.catchUps, because their ends are whole seconds.
const catchUpMax = time.Minute

// catchUp keeps the records from an offset on, until a monotonic time.
type catchUp struct {
	from  core.Offset
	until int64
}

// startCatchUp is called when the oldest run ends.
func (s *State) startCatchUp(oldest *intent) {
	s.dropCatchUps()
	now := s.Shard.Now
	until := now + min(now-oldest.since, int64(catchUpMax))
	until += int64(time.Second) - until%int64(time.Second)
	if n := s.catchUps.Len(); n == 0 || s.catchUps.At(n-1).until < until {
		s.catchUps.Push(catchUp{oldest.first, until})
	}
}

func (s *State) dropCatchUps() {
	for s.catchUps.Len() > 0 && s.catchUps.Front().until <= s.Shard.Now {
		s.catchUps.Pop()
	}
}

// RetentionLimit returns the first offset that retention must keep, whatever the log's age and size.
func (s *State) RetentionLimit() core.Offset {
	if s.dropCatchUps(); s.catchUps.Len() > 0 {
		return s.catchUps.Front().from
	}
	return s.ReadLimit()
}
