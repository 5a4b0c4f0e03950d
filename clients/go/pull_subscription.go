package pulsemq

import "github.com/pulsemq/pulsemq/proto"

// In pull mode, partitions that have caught up wait in a subscription. The consumer keeps every push, because it
// would otherwise download the records again. Credit limits the pushes in transit to half of the buffer, and
// is withheld while the buffer is exceeded.

// pushed handles a push in pull mode. A partition that has no room leaves the subscription, and later
// continues with fetches. A busy or paused partition therefore can't fill the buffer.
func (d *delivering) pushed(p *part, m *proto.DeliverPush, payload []byte) {
	k := d.consumer
	needed := int64(len(m.Batches))
	if len(k.hungry) > 0 {
		needed += k.hungry[0].reserve() // pushes must not starve a fetch that waits for room
	}
	if p.subscription != nil && (p.paused || p.bytes >= int64(k.config.fetchBytes) || !k.fits(needed)) {
		p.leaving, d.leaving[p.topicPartition()] = d, p
		d.take(p)
	}
	p.received(m.Batches, m.HighWatermark, payload, nil)
	d.owe(int64(len(m.Batches)))
	if k.creditWithheld {
		k.feed()
	}
}

// left stops accepting the pushes of a partition that was leaving the subscription, so that it can fetch.
func (p *part) left() {
	delete(p.leaving.leaving, p.topicPartition())
	p.leaving = nil
	p.inquiry++
	p.consumer.scheduler.look(p)
}

// exceeded reports whether the buffer holds more than its limit.
func (k *Consumer) exceeded() bool { return k.bytes > int64(k.config.bufferBytes) }

// returnWithheldCredit lets the brokers push again if the buffer has room, or if paused partitions can make some.
func (k *Consumer) returnWithheldCredit() {
	if !k.creditWithheld {
		return
	}
	k.creditWithheld = false // owe sets it again if there is still no room
	if k.exceeded() && k.starved && k.pausedAhead && k.anyUnpaused() {
		k.dropPaused(func() bool { return !k.exceeded() })
	}
	for _, s := range k.subscriptions {
		s.request.(*delivering).owe(0)
	}
}
