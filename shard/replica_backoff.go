package shard

import "github.com/pulsemq/pulsemq/core"

// handoverDoublingsMax limits a handoverBackoff to 64 times its first wait.
const handoverDoublingsMax = 6

// handoverBackoff delays a change of leaders that may not help, because the next leader may have the same problem. Its
// wait doubles with each epoch in which the replica has the problem again. Its times are monotonic.
type handoverBackoff struct {
	epoch     core.Term // the last one with the problem
	doublings int
	dueAt     int64
	seenAt    int64
}

// due records a problem in an epoch, and reports whether it has lasted for the current wait. firstWait is the wait
// before any doubling, and lasted is how much of it has passed by the epoch's first call.
func (b *handoverBackoff) due(epoch core.Term, now, firstWait, lasted int64) bool {
	if epoch != b.epoch {
		// If all replicas have the problem, each of the others waits up to twice as long before this one's next turn.
		round := 2 * core.ReplicasMax * firstWait << b.doublings
		if b.epoch != 0 && now-b.seenAt < round {
			b.doublings = min(b.doublings+1, handoverDoublingsMax)
		} else {
			b.doublings = 0
		}
		b.epoch, b.dueAt = epoch, now-lasted+firstWait<<b.doublings
	}
	b.seenAt = now
	return now >= b.dueAt
}
