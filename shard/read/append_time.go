package read

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// appendTimeSearch is a binary search for mail.LookupAppendTime, from which a mirror or a backup learns how old
// the source's records are. A record of unknown age counts as new.
//
// Invariant: the records below low were appended before the requested time.
type appendTimeSearch struct {
	port.RequestTimeout
	partition *Partition
	low, high core.Offset
}

func (p *Partition) searchAppendTime(r *mail.Request) *proto.Error {
	if p.shard.lookups >= lookupsMax {
		return errOverloadedLookup
	}
	p.shard.lookups++
	s := &appendTimeSearch{partition: p, low: p.Replica.LogStartOffset(), high: p.HighWatermark()}
	p.Shard.StartTimeout(&s.RequestTimeout, r)
	s.step()
	return nil
}

func (s *appendTimeSearch) step() {
	p := s.partition
	for s.low < s.high && !p.Retired && !s.Expired() {
		middle := s.low + (s.high-s.low)/2
		if !p.Offloaded(middle) {
			p.Read(&segment.Read{Offset: middle, Limit: p.HighWatermark(), BytesMax: 1, RecordsMax: 1, Owner: s,
				Internal: true, Uncommitted: true})
			return
		}
		if e := p.Manifest.Entries.Find(middle); e != nil {
			s.narrow(middle, e.LastAppendTime)
		} else {
			s.high = middle
		}
	}
	p.shard.lookups--
	switch {
	case !s.Stop():
	case p.Retired:
		p.Shard.Reject(&s.Request, p.RetiredErr)
	default:
		respondToLookup(p, &s.Request, s.low, -1)
	}
}

// narrow takes a record's append time in Unix nanoseconds, or 0 if it is unknown. Like retention, it compares ages,
// because the clock may have been set since then.
func (s *appendTimeSearch) narrow(offset core.Offset, appended int64) {
	shard, by := s.partition.Shard, min(s.Request.Timestamp, math.MaxInt64/int64(1e6))*1e6
	if appended > 0 && shard.Age(appended) > shard.Wall-by {
		s.low = offset + 1
	} else {
		s.high = offset
	}
}

// ReadDone continues the search.
func (s *appendTimeSearch) ReadDone(r *segment.Read) {
	s.narrow(r.Offset, r.FirstAppendTime)
	r.Release()
	s.step()
}
