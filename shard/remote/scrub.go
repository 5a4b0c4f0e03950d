package remote

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Each object is due for a download once per remote.verify-interval, at a wall time that follows from its
// nonce. Once a week, at a time that follows from the partition's ID, a full sweep checks the objects that
// have come due since the last one. The schedule therefore needs no stored state, and survives leader changes.

// scrubTimeMax limits the time that one sweep spends on these downloads, because it delays rewrites and
// other partitions' sweeps. The next hourly sweep continues.
const scrubTimeMax = int64(time.Minute)

// scrub is the part of a full sweep that checks the objects that are due.
type scrub struct {
	objects []dueObject // oldest first
	to      int64       // wall time; the partition's last turn
	endAt   int64       // monotonic
}

type dueObject struct {
	key dataKey
	at  int64 // wall time
}

// turnBefore returns the last wall time up to at which a periodic task with some ID is due.
func turnBefore(at int64, id uint64, interval time.Duration) int64 {
	phase := id * 0x9e3779b97f4a7c15 >> 1 // spreads consecutive IDs over the interval
	return at - int64((uint64(at)+phase)%uint64(interval))
}

// initialScrubbedTo returns where a new session starts. It repeats a turn of the last day, because the
// previous leader may not have finished that one.
func (s *session) initialScrubbedTo() int64 {
	week := s.shared.options().FullSweepInterval
	return turnBefore(s.Shard.Wall-int64(week/7), uint64(s.ID), week)
}

func (s *session) scrubs() bool {
	interval := s.shared.options().VerifyInterval
	return interval != 0 && interval != core.DurationUnlimited
}

// nextFullSweep returns the monotonic time of the full sweep after one that starts now.
func (s *session) nextFullSweep() int64 {
	week := s.shared.options().FullSweepInterval
	if s.scrubs() {
		return s.lastTurn(week) + int64(week)
	}
	return s.Shard.Now + int64(week)
}

// planScrub returns the objects that are due, or nil if this sweep is not the one to check them.
func (w *sweep) planScrub() *scrub {
	if !w.scrubs() || w.dry || w.audit || w.requested {
		return nil
	}
	o := w.shared.options()
	c := &scrub{to: turnBefore(w.Shard.Wall, uint64(w.ID), o.FullSweepInterval), endAt: w.Shard.Now + scrubTimeMax}
	for key, e := range w.reached {
		at := turnBefore(c.to, key.Nonce, o.VerifyInterval)
		if at > w.sweeps.scrubbedTo && e.listed && !e.isPage && !w.inQuestion(key, e) {
			c.objects = append(c.objects, dueObject{key, at})
		}
	}
	slices.SortFunc(c.objects, func(a, b dueObject) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.key.Next, b.key.Next))
	})
	return c
}

// nextDue returns the next object to check, or none if the scrub is over. The objects before it have been
// checked. A scrub gives way to an operator's flush or verification.
func (w *sweep) nextDue(c *scrub) []dataKey {
	q := &w.sweeps
	if len(c.objects) == 0 {
		q.scrubbedTo = c.to
		return nil
	}
	next := c.objects[0]
	if q.scrubbedTo = next.at - 1; w.Shard.Now > c.endAt || w.flushIndex != 0 || w.verified.requested {
		q.wantFull = true
		return nil
	}
	c.objects = c.objects[1:]
	return []dataKey{next.key}
}
