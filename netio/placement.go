package netio

import "sync/atomic"

// busyLevels is the number of steps in which a reactor's busy time is compared. The steps are
// coarse, so that reactors with about the same load take turns.
const busyLevels = 20

// recentLoad is the share of time that a reactor was busy during the last few ticks.
type recentLoad struct {
	level atomic.Int64 // from 0 to busyLevels; any thread may read it

	share     float64
	busy, now int64 // at the last update, in nanoseconds
}

// update records the reactor's total busy time at a tick.
func (l *recentLoad) update(busy, now int64) {
	if l.now != 0 && now > l.now {
		l.share = (l.share + min(1, float64(busy-l.busy)/float64(now-l.now))) / 2
		l.level.Store(int64(l.share * busyLevels))
	}
	l.busy, l.now = busy, now
}

// leastLoaded returns the loop for a new connection. It weighs each loop's connections by its recent
// load. Load alone would send a whole burst of connections to one loop, because it changes only at
// ticks.
//
// Ties go to a different loop in each round. If clients open a busy and an idle connection each,
// plain round robin would put all the busy ones on half of the loops.
func leastLoaded(loops []*loop) *loop {
	var total int64
	for _, l := range loops {
		total += l.connections.Load()
	}
	round := int(total) / (len(loops) * (1 + len(loops)%2)) // a round has an even length
	var best *loop
	var least int64
	for i := range loops {
		l := loops[(round+i)%len(loops)]
		if cost := (l.connections.Load() + 1) * (l.load.level.Load() + 1); best == nil || cost < least {
			best, least = l, cost
		}
	}
	return best
}
