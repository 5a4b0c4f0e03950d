package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A partition's memory is bounded. The topic's producer.overload setting decides what happens to a
// batch at the limit: it is rejected, delayed here, or throttled before the limit is reached.

const (
	// delayedMax limits a partition's delayed batches. Their memory is bounded by their
	// connections' flow-control windows.
	delayedMax = 16384

	// throttleNanosMax is how long a batch waits under throttle when the partition is about to be
	// full.
	throttleNanosMax = 100e6
)

// delayedBatch is a delayed produce. When it is due, it is appended, or rejected if there is still
// no memory for it.
type delayedBatch struct {
	request mail.Request
	due     int64 // monotonic
}

// delayer appends batches to one partition, immediately or when there is enough memory.
type delayer struct {
	*port.Partition
	appender *appender
	acker    *acker
	delays   *delays               // nil while no batch is delayed
	delaying *core.Queue[*delayer] // the shard's partitions with delayed batches
}

// delays holds a partition's delayed batches in arrival order, which is always preserved.
//
// Invariant: while it is not empty, the partition is in the delaying queue, and the timer triggers
// a turn no later than when the first batch is due.
type delays struct {
	timer     port.Timer
	partition *delayer
	queue     core.Queue[delayedBatch]
}

var delaysPool = port.NewPool[delays]()

// appendOrDelay appends a batch, or delays it if the topic is configured to. After an error, the
// caller still owns the slab.
func (p *delayer) appendOrDelay(r *mail.Request) *proto.Error {
	mode := p.Topic.Config.Overload
	if wait := p.throttle(); mode == core.OverloadThrottle && (wait > 0 || p.delays != nil) {
		return p.delay(r, p.Shard.Now+wait)
	}
	if p.delays == nil {
		err := p.appender.appendBatch(r)
		if !isTransientOverload(err) || mode != core.OverloadDelay {
			return err
		}
	}
	return p.delay(r, p.Shard.Deadline(r))
}

// isTransientOverload reports whether err is a memory shortage that disk writes will soon relieve.
// A full deduplication table does not count, because it can stay full for days. A batch that waited
// for it would have its IDs hashed again in every turn, and would block all later batches.
func isTransientOverload(err *proto.Error) bool {
	return err != nil && err.Code == proto.CodeOverloaded && err.Limit == 0
}

// throttle returns the delay for a batch that arrives now. It is zero until the partition has used
// half of its memory, and then grows with usage.
func (p *delayer) throttle() int64 {
	half := p.Shard.PartitionQuota() / 2
	return throttleNanosMax * min(max(p.PendingBytes-half, 0), half) / half
}

// delay adds a batch to the end of the queue.
func (p *delayer) delay(r *mail.Request, due int64) *proto.Error {
	// No flow-control window limits a producer that wants no response, so its delayed batches could
	// use up the memory that all topics share.
	if r.Acks == acksNone && r.Slab.Scarce() {
		return errOverloadedDelay
	}
	if p.delays == nil {
		p.delays = delaysPool.Get(p.Shard)
		p.delays.partition = p
		p.delaying.Push(p)
	}
	d := p.delays
	if d.queue.Len() >= delayedMax {
		return errOverloadedDelay
	}
	p.acker.counts.Delayed++
	d.queue.Push(delayedBatch{request: *r, due: due})
	d.arm()
	return nil
}

func (d *delays) arm() { d.partition.Shard.Wheel.Arm(&d.timer, d, d.queue.Front().due) }

// Expire only triggers a turn, which checks the delayed batches.
func (d *delays) Expire() {}

// runDelays retries delayed batches once per turn. Partitions share the shard's memory, so the next
// turn starts after the last partition that got some.
func runDelays(delaying *core.Queue[*delayer]) {
	kept, served := 0, 0
	for n := delaying.Len(); n > 0; n-- {
		p := delaying.Pop()
		before := p.AppendedBytes
		if p.delays != nil && !p.delays.run() {
			delaying.Push(p)
			kept++
		}
		if p.AppendedBytes != before {
			served = kept
		}
	}
	for range served {
		delaying.Push(delaying.Pop())
	}
}

// run appends the batches that are due or now fit, and reports whether the queue is empty.
func (d *delays) run() bool {
	p := d.partition
	m := p.Shard
	for d.queue.Len() > 0 {
		b := d.queue.Front()
		mode, waits := p.Topic.Config.Overload, b.due > m.Now
		if mode == core.OverloadThrottle && waits && p.throttle() > 0 {
			d.arm()
			return false
		}
		err := p.CheckServable(b.request.LeaderEpoch)
		if err == nil {
			err = p.appender.appendBatch(&b.request)
		}
		if isTransientOverload(err) && mode == core.OverloadDelay && waits {
			d.arm()
			return false
		}
		r := d.queue.Pop().request
		if err != nil {
			m.RejectAndFree(&r, err)
		}
	}
	m.Wheel.Disarm(&d.timer)
	p.delays, d.partition = nil, nil
	d.queue.Shrink()
	delaysPool.Put(m, d)
	return true
}

// failDelayed rejects all delayed batches.
func (p *delayer) failDelayed(err *proto.Error) {
	d := p.delays
	if d == nil {
		return
	}
	p.delays = nil
	p.Shard.Wheel.Disarm(&d.timer)
	for d.queue.Len() > 0 {
		r := d.queue.Pop().request
		p.Shard.RejectAndFree(&r, err)
	}
}
