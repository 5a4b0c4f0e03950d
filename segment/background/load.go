package background

// All shards use one disk, so each sees only a part of its load. The scheduler adds up those parts. An
// idle shard adds nothing, so the sums are also right when only a few shards are busy.

// JournalBytes returns the backlog in the commits that all shards have in flight.
func (s *Scheduler) JournalBytes() int64 { return s.journalBytes.Load() }

// publishDemand tells the other shards how much this shard's pressure widens the window.
func (q *Queue) publishDemand() {
	demand := int64(0)
	if q.Saturated && (q.next != nil || q.waiting > 0 || len(q.running) > 0) {
		demand = (q.Pressure.window() - windowMin) &^ (windowMin - 1) // rounded, so that it rarely changes
	}
	if demand != q.demand {
		q.scheduler.demand.Add(demand - q.demand)
		q.demand = demand
	}
}
