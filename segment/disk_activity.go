package segment

import "github.com/pulsemq/pulsemq/segment/background"

// ObserveSyncs makes the store call f with the monotonic times of each finished journal commit or
// fsync. It also calls f for each chain of segment writes that ends with an fsync. Those times include
// the writes, and any wait for the disk scheduler.
func (s *Store) ObserveSyncs(f func(journal bool, began, ended int64)) { s.syncObserver = f }

// BackgroundWork returns the kinds of work that have used the node's disk since a monotonic time.
func (s *Store) BackgroundWork(since int64) background.Classes {
	return s.ports.Scheduler.Active(since)
}

// observeSync reports an fsync that has just finished, and returns the monotonic time.
func (s *environment) observeSync(journal bool, began int64) int64 {
	now := s.ports.Clock.Monotonic()
	s.times.synced(journal, began, now)
	if s.syncObserver != nil {
		s.syncObserver(journal, began, now)
	}
	return now
}
