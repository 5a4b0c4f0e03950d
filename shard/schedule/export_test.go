package schedule

// LoseMergedMessages empties the block that a merge is building, and reports whether it had messages.
func (s *Scheduler) LoseMergedMessages() bool {
	m := s.engine.merger.current
	if m == nil || m.block.Count == 0 {
		return false
	}
	m.block.reset()
	return true
}
