package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// fetches holds a partition's fetches that are waiting for more data.
type fetches struct {
	*port.Partition
	shard   *fetchShard
	waiters []*fetch
	watches []*watch
	visible core.Offset // the high watermark at the last wakeup
	hidden  core.Offset // records below it were acked, then hidden by a raised durability
}

// waitFor parks the fetch on its partition until more than found bytes are available. If its wait
// has expired, it sends an empty response.
func (f *fetch) waitFor(found int) {
	p := f.partition
	if f.waitExpired || f.moreFollows {
		f.answerEmpty()
		return
	}
	f.wakeBytes, f.wakeAbove = 0, f.readEnd()
	if p.Topic.Config.Durability != core.DurabilityNone && p.HighWatermark() >= p.hidden &&
		p.Transactions == nil {
		// Wake up once the missing bytes have been appended. Bytes that are appended but not yet
		// visible count toward them, because the found argument excludes those bytes. After the
		// topic's durability is raised, acked records of unknown size may be hidden until their
		// fsync. This calculation is skipped during that time. It is also skipped if the partition has
		// transactions, because a marker reveals records without appending any.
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

// wake resumes the fetches that may have enough data, and reports whether more records may be
// visible. With transactions, the stable offset can advance without the high watermark.
func (p *fetches) wake() bool {
	visible := p.HighWatermark()
	if visible <= p.visible && p.Transactions == nil {
		return false
	}
	p.visible = max(p.visible, visible)
	p.signalWatches()
	kept := p.waiters[:0]
	for _, f := range p.waiters {
		if p.AppendedBytes < f.wakeBytes || f.readEnd() <= f.wakeAbove {
			f.waiterIndex = len(kept)
			kept = append(kept, f)
			continue
		}
		f.waiterIndex = -1
		p.Shard.Wheel.Disarm(&f.timer)
		f.enqueue()
	}
	clear(p.waiters[len(kept):])
	p.waiters = kept
	return true
}

// configured handles an increase of the topic's durability setting, which moves the high watermark
// back to the fsynced offset. Waiting fetches are woken when the high watermark advances again.
func (p *fetches) configured() {
	if visible := p.HighWatermark(); visible < p.visible {
		p.visible, p.hidden = visible, max(p.visible, p.hidden)
	}
}

// truncated resumes the fetches that wait beyond the log's new end, so that they get an error.
func (p *fetches) truncated(next core.Offset) {
	p.visible, p.hidden = min(p.visible, next), min(p.hidden, next)
	p.endWatches()
	for i := len(p.waiters) - 1; i >= 0; i-- {
		f := p.waiters[i]
		if f.wakeAbove = min(f.wakeAbove, next); f.offset > next {
			f.stopWaiting()
			f.enqueue()
		}
	}
}

// end fails all waiting fetches, and ends the watches.
func (p *fetches) end(err *proto.Error) {
	for _, f := range p.waiters {
		f.waiterIndex = -1
		p.Shard.Wheel.Disarm(&f.timer)
		f.fail(err)
	}
	p.waiters = nil
	p.endWatches()
}

// Expire ends the wait. A fetch waiting for data returns what is available, and a fetch waiting for
// memory gets OVERLOADED.
func (f *fetch) Expire() {
	if f.download.Waiting() {
		f.downloadExpired()
		return
	}
	if f.waiterIndex >= 0 {
		f.stopWaiting()
		f.waitExpired = true
		f.enqueue()
		return
	}
	f.fail(errOverloadedRead)
}

// waitForMemory starts waiting for memory that other responses hold.
func (f *fetch) waitForMemory() {
	m := f.partition.Shard
	f.queued = true
	if !f.moreFollows && !f.timer.Armed {
		m.Wheel.Arm(&f.timer, f, max(f.deadline, m.Now+int64(memoryWaitMin)))
	}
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
