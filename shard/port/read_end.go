package port

import "github.com/pulsemq/pulsemq/core"

// ReadEnd returns the offset at which a reader stops.
func (p *Partition) ReadEnd(uncommitted bool) core.Offset {
	if uncommitted {
		return p.HighWatermark()
	}
	return p.StableOffset()
}

// Watermarks returns the stable offset, and the number of offsets from there to the high watermark.
func (p *Partition) Watermarks() (stable, blocked core.Offset) {
	stable = p.StableOffset()
	if p.Transactions != nil {
		blocked = p.HighWatermark() - stable
	}
	return stable, blocked
}

// RecordsEnd returns the stable offset without the gap that transactions have left just before it.
// A group that has got this far has read everything.
func (p *Partition) RecordsEnd() core.Offset {
	stable := p.StableOffset()
	if p.Transactions == nil {
		return stable
	}
	return min(stable, max(p.Transactions.GapStart(stable), p.Replica.LogStartOffset()))
}

// BacklogEnd is like RecordsEnd, but includes the records that an open transaction blocks.
func (p *Partition) BacklogEnd() core.Offset {
	if stable, blocked := p.Watermarks(); blocked > 0 {
		return stable + blocked
	}
	return p.RecordsEnd()
}

// LagEnd returns the end offset to report with a group's position. Clients subtract the position to
// get the lag, so the result is RecordsEnd unless the group has already passed that.
func (p *Partition) LagEnd(position core.Offset) core.Offset {
	return max(p.RecordsEnd(), min(position, p.HighWatermark()))
}

// GapOffsets returns how many of the offsets from a group's position to BacklogEnd are known to belong
// to aborted batches or Kafka's markers. They do not count as lag.
func (p *Partition) GapOffsets(position core.Offset) core.Offset {
	if p.Transactions == nil {
		return 0
	}
	from, end, high := max(position, p.Replica.LogStartOffset()), p.BacklogEnd(), p.HighWatermark()
	if from >= end {
		return 0
	}
	return max(0, p.Transactions.GapOffsets(from, high)-(high-end))
}
