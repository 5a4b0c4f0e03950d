package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// What a partition may have in memory is bounded, and its topic says what becomes of a
// batch that meets the bound (producer.overload): it is refused, or waits here, or is
// made to wait before the bound is met.

const (
	// delayedMax bounds the batches of one partition that wait. Their memory is bounded by
	// the windows of their connections.
	delayedMax = 16384

	// throttleNanosMax is how long a batch waits under throttle when the partition is about to be
	// full.
	throttleNanosMax = 100e6
)

// delayedBatch is a produce that waits. When it is due it is appended, or refused when
// there is still no room.
type delayedBatch struct {
	request mail.Request
	due     int64 // monotonic
}

// delayer appends batches to one partition, at once or when there is room.
type delayer struct {
	appender
	delays   *delays               // nil while none waits
	delaying *core.Queue[*delayer] // of the shard: those with batches that wait
}

// delays are the batches of one partition that wait, in the order of their arrival:
// none overtakes another.
//
// Invariant: while there are any, the partition is among the delaying, and the timer
// brings a turn no later than when the first is due.
type delays struct {
	timer     port.Timer
	partition *delayer
	queue     core.Queue[delayedBatch]
}

var delaysPool = port.NewPool[delays]()

// place appends a batch, or has it wait where its topic wants that. After an error the
// slab is still the caller's.
func (p *delayer) place(r *mail.Request) *proto.Error {
	mode := p.Topic.Config.Overload
	if wait := p.throttle(); mode == core.OverloadThrottle && (wait > 0 || p.delays != nil) {
		return p.delay(r, p.Shard.Now+wait)
	}
	if p.delays == nil {
		err := p.appendBatch(r)
		if !passesSoon(err) || mode != core.OverloadDelay {
			return err
		}
	}
	return p.delay(r, p.Shard.Deadline(r))
}

// passesSoon says that a batch lacks room which the disk is about to make. One that has met the
// limit of ids may lack it for days: it would be hashed in each turn, and hold up all behind it.
func passesSoon(err *proto.Error) bool {
	return err != nil && err.Code == proto.CodeOverloaded && err.Limit == 0
}

// throttle is how long a batch waits that comes now: the longer the fuller the partition
// is, and not at all while it holds less than half of what it may.
func (p *delayer) throttle() int64 {
	half := p.Shard.PartitionShare() / 2
	return throttleNanosMax * min(max(p.pendingBytes-half, 0), half) / half
}

// delay puts a batch behind those that wait.
func (p *delayer) delay(r *mail.Request, due int64) *proto.Error {
	// No window holds its sender, who would take the slabs that all topics receive into.
	if r.Acks == acksNone && r.Slab.Scarce() {
		return errOverloadedDelay
	}
	if p.delays == nil {
		p.delays = delaysPool.Take(p.Shard)
		p.delays.partition = p
		p.delaying.Push(p)
	}
	d := p.delays
	if d.queue.Len() >= delayedMax {
		return errOverloadedDelay
	}
	p.counts.Delayed++
	d.queue.Push(delayedBatch{request: *r, due: due})
	d.arm()
	return nil
}

func (d *delays) arm() { d.partition.Shard.Wheel.Arm(&d.timer, d, d.queue.Front().due) }

// Expire brings a turn, which looks at what waits.
func (d *delays) Expire() {}

// runDelays looks at what waits, once in each turn. Partitions share the shard's room, so the next
// turn begins behind the last one that got some.
func runDelays(delaying *core.Queue[*delayer]) {
	kept, served := 0, 0
	for n := delaying.Len(); n > 0; n-- {
		p := delaying.Pop()
		before := p.appendedBytes
		if p.delays != nil && !p.delays.run() {
			delaying.Push(p)
			kept++
		}
		if p.appendedBytes != before {
			served = kept
		}
	}
	for range served {
		delaying.Push(delaying.Pop())
	}
}

// run appends what is due or has room now; true when none is left.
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
		err := p.Servable(b.request.LeaderEpoch)
		if err == nil {
			err = p.appendBatch(&b.request)
		}
		if passesSoon(err) && mode == core.OverloadDelay && waits {
			d.arm()
			return false
		}
		r := d.queue.Pop().request
		if err != nil {
			r.Slab.Release()
			m.Refuse(&r, err)
		}
	}
	m.Wheel.Disarm(&d.timer)
	p.delays, d.partition = nil, nil
	d.queue.Rest()
	delaysPool.Put(m, d)
	return true
}

// endDelays refuses all that wait.
func (p *delayer) endDelays(err *proto.Error) {
	d := p.delays
	if d == nil {
		return
	}
	p.delays = nil
	p.Shard.Wheel.Disarm(&d.timer)
	for d.queue.Len() > 0 {
		r := d.queue.Pop().request
		r.Slab.Release()
		p.Shard.Refuse(&r, err)
	}
}
