package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
)

// Shard holds what the readers of a shard's partitions share.
type Shard struct {
	*port.Shard
	// Route passes a request to its partition, or fails it if the partition cannot serve.
	Route func(*mail.Request)

	runnable core.Queue[interface{ ReadNow() }] // fetches and sets, to be read in this turn or the next
	pushable push.RunQueue                      // subscriptions with credit and unread data
	lookups  int                                // pending lookups by time
}

// Run serves fetches and subscriptions within the turn's read budget.
func (m *Shard) Run() {
	for n := m.runnable.Len(); n > 0 && m.MayReadMore(); n-- {
		m.runnable.Pop().ReadNow()
	}
	m.RenewReadSlice()
	m.pushable.Serve(m.MayReadMore)
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.Fetching() || m.pushable.Len() > 0 }

// Fetching reports whether any fetch is waiting for its turn to read.
func (m *Shard) Fetching() bool { return m.runnable.Len() > 0 }

// Partition holds a partition's waiting fetches and its subscriptions. They depend only on the log, so
// they can move to another copy of the partition.
type Partition struct {
	*port.Partition
	shard       *Shard
	waiters     []*fetch
	watches     []*watch
	subscribers []*subscribedPartition
	visible     core.Offset // the high watermark at the last wakeup
	hidden      core.Offset // records below it were acked, then hidden by a raised durability
	requestedAt int64       // when a fetch last began or a subscription ended; monotonic
}

// NewPartition returns a partition's read path, without any readers.
func (m *Shard) NewPartition(p *port.Partition) *Partition {
	readers := &Partition{Partition: p, shard: m, requestedAt: p.Shard.Now}
	p.Demand = readers
	return readers
}

// IdleNanos implements port.ReadDemand.
func (p *Partition) IdleNanos() int64 {
	if len(p.waiters)+len(p.watches)+len(p.subscribers) > 0 {
		return 0
	}
	return p.shard.Now - p.requestedAt
}

// Wake resumes the readers that may have enough data. With transactions, the stable offset can advance
// without the high watermark.
func (p *Partition) Wake() {
	p.signalWatches()
	visible := p.HighWatermark()
	if visible <= p.visible && p.Transactions == nil {
		return
	}
	p.visible = max(p.visible, visible)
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
	for _, h := range p.subscribers {
		h.wake()
	}
}

// Configured handles an increase of the topic's durability setting, which moves the high watermark
// back to the fsynced offset. Waiting fetches are woken when the high watermark advances again.
func (p *Partition) Configured() {
	if visible := p.HighWatermark(); visible < p.visible {
		p.visible, p.hidden = visible, max(p.visible, p.hidden)
	}
}

// MoveTo hands the readers to the copy of the partition that replaces this one after a lost write.
// Those beyond the log's new end get an error.
func (p *Partition) MoveTo(to *port.Partition) {
	to.AppendedBytes, p.Partition = p.AppendedBytes, to
	to.Demand = p
	next := p.Replica.LogEndOffset()
	p.visible, p.hidden = min(p.visible, next), min(p.hidden, next)
	p.endWatches()
	for i := len(p.waiters) - 1; i >= 0; i-- {
		f := p.waiters[i]
		if f.wakeAbove = min(f.wakeAbove, next); f.offset > next {
			f.stopWaiting()
			f.enqueue()
		}
	}
	for i := len(p.subscribers) - 1; i >= 0; i-- {
		h := p.subscribers[i]
		if err := p.CheckReadOffset(h.offset, h.lastEpoch); err != nil {
			h.fail(err)
		}
	}
}

// End fails all waiting fetches and subscribers, and ends the watches.
func (p *Partition) End(err *proto.Error) {
	for _, f := range p.waiters {
		f.waiterIndex = -1
		f.fail(err)
	}
	p.waiters = nil
	p.endWatches()
	for len(p.subscribers) > 0 {
		p.subscribers[len(p.subscribers)-1].fail(err)
	}
}
