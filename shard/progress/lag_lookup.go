package progress

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

const (
	// lagLookupsMax limits how many in-memory records one pass looks up to find their age.
	// lagReadBytesMax limits the bytes that a pass reads from disk. The last read may exceed it,
	// for example in a large segment without an index. lagReadingMax limits concurrent reads.
	lagLookupsMax   = 1_000
	lagReadBytesMax = 32 << 20
	lagReadingMax   = 4
)

// lagLookups reads record timestamps from the log when a partition's LagMarks are too imprecise.
// That happens after startup, and when a group's offset is older than the oldest mark. Each result
// is saved as a mark, so an offset is not looked up twice.
type lagLookups struct {
	wanted      []core.Offset // for one partition; reused
	lookupsLeft int           // in-memory lookups left in this pass
	bytes       int64         // disk bytes left in this pass
	reading     int           // reads in flight
	from        int           // the previous pass covered the partitions before this index
	missed      int           // first partition with work left for the next pass, or -1
}

func (l *lagLookups) begin() {
	l.lookupsLeft, l.bytes, l.missed = lagLookupsMax, lagReadBytesMax, -1
}

func (l *lagLookups) end() {
	l.from, l.wanted = max(0, l.missed), nil
}

func (l *lagLookups) add(offset core.Offset) { l.wanted = append(l.wanted, offset) }

// start looks up the wanted offsets of the partition at an index, within the budget.
func (l *lagLookups) start(p *Log, index int) {
	if index >= l.from && len(l.wanted) > 0 {
		slices.Sort(l.wanted) // they came in no order
		for _, offset := range slices.Compact(l.wanted) {
			if p.Offloaded(offset) {
				p.estimateOffloaded(offset)
				continue
			}
			if !l.charge(p.Replica.ReadCost(offset)) {
				if l.missed < 0 {
					l.missed = index
				}
				continue
			}
			l.reading++
			r := &lagRead{lookups: l, partition: p}
			r.read = segment.Read{Offset: offset, Limit: p.HighWatermark(), BytesMax: 1,
				RecordsMax: 1, Owner: r, Internal: true, Uncommitted: true}
			p.Read(&r.read)
		}
	}
	l.wanted = l.wanted[:0]
}

// estimateOffloaded dates a record from its entry in the manifest, because metrics must not download
// anything. It assumes that the entry's records were stored at a steady rate.
func (p *Log) estimateOffloaded(offset core.Offset) {
	m, age := p.shard, int64(0)
	if e := p.Manifest.Entries.Find(offset); e != nil {
		part := float64(offset-e.Base) / float64(e.Next-e.Base)
		age = m.Age(e.FirstAppendTime + int64(part*float64(e.LastAppendTime-e.FirstAppendTime)))
	}
	p.marks.learn(offset, offset+1, m.Now-max(0, age), m.Now)
}

// charge charges one lookup to the pass's budget, and reports whether it is allowed.
func (l *lagLookups) charge(cost int64) bool {
	if cost == 0 {
		l.lookupsLeft--
		return l.lookupsLeft >= 0
	}
	if l.bytes <= 0 || l.reading >= lagReadingMax {
		return false
	}
	l.bytes -= cost
	return true
}

// lagRead reads one batch to see when it was stored.
type lagRead struct {
	lookups   *lagLookups
	read      segment.Read
	partition *Log
}

// ReadDone records the timestamp. An unreadable record's age counts from when it was first seen.
func (l *lagRead) ReadDone(r *segment.Read) {
	p := l.partition
	m := p.shard
	l.lookups.reading--
	switch {
	case p.Retired || errors.Is(r.Err, segment.ErrStoreBusy):
	case r.Err == nil && r.Bytes > 0 && r.FirstAppendTime > 0:
		p.marks.learn(r.Offset, r.Next,
			m.Now-max(0, m.Age(r.FirstAppendTime)), m.Now)
	default:
		p.marks.learn(r.Offset, r.Offset+1, m.Now, m.Now)
	}
	r.Release()
}
