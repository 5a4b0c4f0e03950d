package pulsemq

import "github.com/pulsemq/pulsemq/proto"

// The prefetched records of a paused partition occupy the buffer that all partitions share. They
// stay only until another partition needs the space, so that a busy worker's partition cannot block
// the others.

// checkPaused makes the consumer check whether paused partitions hold space that others need.
func (k *Consumer) checkPaused() {
	k.pausedAhead = true
	if k.config.mode == ConsumerPush {
		k.some.fire() // a waiting poll calls reclaimCredit
	}
}

// reclaimCredit frees the credit that paused partitions hold in push mode, if another partition could use it.
// Only a poll calls it, so a pause between two polls discards nothing.
func (k *Consumer) reclaimCredit() {
	if k.config.mode != ConsumerPush || !k.pausedAhead {
		return
	}
	if k.anyUnpaused() {
		for _, s := range k.subscriptions {
			k.dropPausedOf(s.request.(*delivering))
		}
	}
	k.pausedAhead = false
}

func (k *Consumer) anyUnpaused() bool {
	for _, p := range k.parts {
		if !p.paused {
			return true
		}
	}
	return false
}

// dropPaused discards prefetched records of paused partitions until there is enough space. The
// caller must hold the lock.
func (k *Consumer) dropPaused(enough func() bool) {
	later := false
	for _, p := range k.parts {
		if !p.paused || p.bytes == 0 {
			continue
		}
		if p.fetching || k.unpacking == p {
			later = true // its records are in use
			continue
		}
		if p.dropAhead(); enough() {
			return
		}
	}
	k.pausedAhead = later
}

// dropPausedOf keeps at least three quarters of a subscription's credit available for unpaused
// partitions, because the broker stops pushing altogether when credit runs out. Below that
// threshold a paused partition stays subscribed, so a short pause costs nothing.
func (k *Consumer) dropPausedOf(s *delivering) {
	held := func() (bytes int64) {
		for _, p := range k.parts {
			if p.paused {
				for _, i := range p.items {
					if i.from == s {
						bytes += i.bytes
					}
				}
			}
		}
		return bytes
	}
	if enough := func() bool { return held() <= s.credit/creditFraction }; !enough() {
		k.dropPaused(enough)
	}
}

// dropAhead discards prefetched records so that they are fetched again. Records that the
// application holds are untouched. Pending errors are kept, along with the records before them.
func (p *part) dropAhead() {
	first := len(p.items)
	for first > 0 && p.items[first-1].err == nil && p.items[first-1].bytes > 0 {
		first--
	}
	if first == len(p.items) {
		return
	}
	next, epoch := p.items[first].begin(p)
	p.unsubscribe()
	p.inquiry++
	p.caughtUp = false
	p.next, p.nextEpoch = next, epoch
	dropped := p.items[first:]
	p.items = p.items[:first:first]
	for _, i := range dropped {
		p.free(i)
	}
}

// begin returns the offset of an item's first remaining record and the leader epoch of the record
// before it. The epoch is -1 if unknown, and the broker then skips the check.
func (i *item) begin(p *part) (offset int64, epoch int32) {
	if len(i.decoded) > 0 {
		offset = i.decoded[0].Offset
	} else if b, _, err := proto.NextBatch(i.raw); err == nil {
		offset = b.BaseOffset()
	}
	if offset <= p.position {
		return p.position, p.positionEpoch
	}
	return offset, -1
}
