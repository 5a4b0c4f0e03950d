package background

import "time"

// A disk or a virtual machine with a quota runs at full speed until the quota is used up, and then
// stalls. No window prevents that. After repeated stalls, bulk work therefore leaves the disk idle for a
// part of each period. All shards use the same clock, so they rest together.
const (
	stallNanosMin = int64(5 * time.Millisecond)
	restingNanos  = int64(2 * time.Second)

	restPeriod = int64(32 * time.Millisecond)
	restNanos  = restPeriod / 4
)

// detectStall starts the rests if a commit is the second in a short time to miss its target by far.
func (q *Queue) detectStall(took, target, now int64) {
	if took > max(4*target, stallNanosMin) {
		if now < q.commits.stalledUntil {
			q.scheduler.stalled.renew(now, restingNanos)
		}
		q.commits.stalledUntil = now + restingNanos
	}
}

// rest returns for how many more nanoseconds a class must not get in line. Producers never rest.
func (s *Scheduler) rest(class Class, now int64) int64 {
	if (bulkClasses&^Producers)&(1<<class) == 0 || !s.stalled.holds(now) || s.pressed.holds(now) || !s.Limited(class, now) {
		return 0
	}
	return max(restNanos-now%restPeriod, 0)
}
