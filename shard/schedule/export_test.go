package schedule

import "github.com/pulsemq/pulsemq/shard/schedule/state"

// LoseMergedMessages empties the block that a merge is building, and reports whether it had messages.
func (s *Scheduler) LoseMergedMessages() bool {
	m := s.engine.merger.current
	if m == nil || m.block.Count == 0 {
		return false
	}
	m.block.reset()
	return true
}

// MixLanes moves the staged batches to the only lane that releases before 0.6 had.
func (s *Scheduler) MixLanes() {
	o := &s.engine.outbox
	o.remove(func(*delivery) bool { return true })
	for i := range o.table.Outbox {
		o.table.Outbox[i].Lane = state.LaneMixed
	}
}
