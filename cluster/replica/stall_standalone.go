package replica

import "github.com/pulsemq/pulsemq/segment"

// StandaloneStall decides whether a single broker's disk has stalled. It uses only the longer of a cluster's
// limits (stuckChecksMin), because no other node could take over. Like a cluster, it counts checks instead of
// measuring the time, so a pause of the process is not a stall.
type StandaloneStall struct {
	checkAt int64 // monotonic
	oldest  int64 // the result of Store.OldestWrite at the last check
	checks  int   // that have found the same write waiting again
}

// Stalled reports whether a write has been waiting for too long.
func (s *StandaloneStall) Stalled() bool { return s.checks >= stuckChecksMin }

// Tick runs the periodic check if it is due, and reports whether a stall has begun.
func (s *StandaloneStall) Tick(store *segment.Store, now int64) (began bool) {
	if now < s.checkAt {
		return false
	}
	s.checkAt = now + ticksPerCheck*int64(TickInterval)
	oldest, waiting := store.OldestWrite()
	if !waiting || oldest != s.oldest || store.WaitsForSpace() {
		s.oldest, s.checks = oldest, 0
		return false
	}
	s.checks++
	return s.checks == stuckChecksMin
}
