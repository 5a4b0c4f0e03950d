package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// waitFor parks the fetch on its partition until more than found bytes are available. If its wait
// has expired, it sends an empty response.
func (f *fetch) waitFor(found int) {
	p := f.partition
	if f.waitExpired || f.moreFollows {
		f.respondEmpty()
		return
	}
	f.wakeBytes, f.wakeAbove = 0, f.readEnd()
	if p.Topic.Config.Durability != core.DurabilityNone && p.HighWatermark() >= p.hidden &&
		p.Transactions == nil && !p.Follower {
		// Wake up once the missing bytes have been appended. Bytes that are appended but not yet
		// visible count toward them, because the found argument excludes those bytes. After the
		// topic's durability is raised, acked records of unknown size may be hidden until their
		// fsync. This calculation is skipped during that time. It is also skipped if the partition has
		// transactions, because a marker reveals records without appending any, and on a follower,
		// which does not count appended bytes.
		f.wakeBytes = p.AppendedBytes - p.PendingBytes + int64(f.bytesMin-found)
	}
	f.park(f.deadline)
}

// park adds the fetch to its partition's waiters, until a monotonic time.
func (f *fetch) park(until int64) {
	p := f.partition
	f.waiterIndex = len(p.waiters)
	p.waiters = append(p.waiters, f)
	p.Shard.Wheel.Arm(&f.timer, f, until)
}

// stopWaiting removes the fetch from its partition's waiters.
func (f *fetch) stopWaiting() {
	p := f.partition
	last := len(p.waiters) - 1
	p.waiters[f.waiterIndex] = p.waiters[last]
	p.waiters[f.waiterIndex].waiterIndex = f.waiterIndex
	p.waiters[last] = nil
	p.waiters = p.waiters[:last]
	f.waiterIndex = -1
	p.Shard.Wheel.Disarm(&f.timer)
	f.download.Cancel()
}

// Expire ends the wait. A fetch waiting for data returns what is available, and a fetch waiting for
// memory gets OVERLOADED.
func (f *fetch) Expire() {
	switch {
	case f.download.Waiting():
		f.downloadExpired()
	case f.waiterIndex >= 0:
		f.stopWaiting()
		f.waitExpired = true
		f.enqueue()
	default:
		f.fail(errOverloadedRead)
	}
}

// waitForMemory starts waiting for memory that other responses hold.
func (f *fetch) waitForMemory() {
	m := f.partition.Shard
	f.queued = true
	if !f.moreFollows && !f.timer.Armed {
		m.Wheel.Arm(&f.timer, f, max(f.deadline, m.Now+int64(memoryWaitMin)))
	}
}

// awaitStore handles a read that the store was too busy for. The fetch waits as it does for memory.
func (f *fetch) awaitStore(r *segment.Read) {
	f.discard(r)
	if f.set != nil && f.set.skipForMemory(f) {
		f.end()
		return
	}
	f.waitForMemory()
	f.partition.Shard.WaitForStore(f)
}

// ReadNow resumes the fetch when it leaves the run queue or a memory queue.
func (f *fetch) ReadNow() {
	f.queued = false
	f.run()
}

// ReadLater puts the fetch back in the run queue.
func (f *fetch) ReadLater() { f.enqueue() }

// memoryWaitMin is the minimum time that a fetch waits for memory before it is rejected.
const memoryWaitMin = 1e9
