package queue

import "github.com/pulsemq/pulsemq/shard/port"

// A new leader's scanner reads the waiting jobs again, and some may be only in the bucket. If their download
// is late, the scanner continues with the local jobs, and returns after each attempt at the download.

// scanDownload is the download that a scanner waits for.
type scanDownload struct {
	deliveryDownload
	passedAt int64 // the first job that the scanner has passed, if passed is set
	passed   bool
	returned bool // it must read now, before the cache evicts the download
}

// awaitDownload pauses the scanner. The jobs that it has already admitted are still delivered.
func (s *scanner) awaitDownload(d *port.Download) {
	q, w := s.level.queue, &s.download
	w.await(q, d, s.mayPass())
	if d.Failure != nil && !w.retry && s.level.window.Ready() == 0 && !q.claimable() {
		q.failIdleConsumers(d.Failure)
	}
}

// mayPass reports whether local jobs may pass the unread offloaded ones. In an ordered group they may not,
// because they could have the same keys.
func (s *scanner) mayPass() bool {
	v := s.level
	return v.queue.keyLimits().Active > 1 && v.reachedLocalJobs() &&
		v.window.Unread() < int64(v.queue.partition.OffloadedEnd())
}

// mayRead reports whether the scanner can continue. It first moves the scanner past the jobs whose
// download is late, or back to them.
func (s *scanner) mayRead() bool {
	w, window, p := &s.download, s.level.window, s.level.queue.partition
	switch {
	case s.replaced():
		return false
	case !w.wait.Waiting():
		if w.passed {
			w.passed, w.returned, s.pending = false, true, nil
			window.SeekUnread(w.passedAt)
		}
		return true
	case w.holdsAll():
		return false
	case s.mayPass():
		if !w.passed {
			w.passed, w.passedAt = true, window.Unread()
		}
		window.SeekUnread(int64(p.OffloadedEnd()))
	}
	return window.Unread() >= int64(p.OffloadedEnd())
}
