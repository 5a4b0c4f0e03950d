package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/lookup"
)

// LookupMaxCommitted is like LookupMaxTimestamp, but ignores the records of aborted transactions and
// those at or after the stable offset. A consumer that started at such a record would miss the
// committed record with the greatest timestamp. The table is as for Read.Aborted.
//
// LookupTime needs no such variant: an aborted match comes before the first committed one, so a
// consumer that starts there misses nothing.
func (s *Store) LookupMaxCommitted(l *Log, stable core.Offset, recent *aborted.Table, owner LookupOwner) {
	u := s.lookups.enqueue(l, lookup.Query{Max: true}, owner)
	u.query.Limit = min(u.query.Limit, stable)
	u.committed = &committedMax{recent: recent, scans: map[core.SegmentNumber]int{},
		best: noMatch}
}

// committedMax is the progress of LookupMaxCommitted. It searches the frames in memory, and then the
// segments in descending order of their greatest timestamp, while one may have a better record.
type committedMax struct {
	recent     *aborted.Table
	memoryDone bool
	// scans counts each segment's scans. The first starts at its greatest timestamp, which usually
	// settles the matter. The second covers the whole segment.
	scans map[core.SegmentNumber]int
	best  Lookup
}

// beatenBy reports whether a record would be a better result than the best so far.
func (c *committedMax) beatenBy(timestamp int64, offset core.Offset) bool {
	return c.best.Offset < 0 || timestamp > c.best.Timestamp ||
		timestamp == c.best.Timestamp && offset < c.best.Offset
}

func (u *timeLookup) stepCommitted() {
	l, c := u.log, u.committed
	u.query.First = l.start
	if !c.memoryDone {
		u.scanUnwritten()
		return
	}
	var g *segment
	for _, k := range l.segments {
		scans, newest := c.scans[k.header.Segment], k.maxTime()
		if !k.empty() && k.next > l.start && k.header.BaseOffset < u.query.Limit &&
			newest != format.TimestampNone && scans < 2 && c.beatenBy(newest, k.header.BaseOffset) &&
			(g == nil || newest > g.maxTime()) {
			g = k
		}
	}
	if g == nil {
		u.finish(c.best, nil)
		return
	}
	if !g.indexComplete() {
		u.load(g)
		return
	}
	if !u.findAborted(g.header.BaseOffset, g.next) {
		return
	}
	entry := format.IndexEntry{}
	if c.scans[g.header.Segment]++; c.scans[g.header.Segment] == 1 {
		entry, _ = g.index.Find(g.index.MaxTimestampOffset)
	}
	u.last = g.header.Segment
	u.run(g, []lookup.Source{l.lookupSource(g, entry)})
}

// scanUnwritten searches the chunks that are not in a segment yet.
func (u *timeLookup) scanUnwritten() {
	l := u.log
	var sources []lookup.Source
	first := l.end
	for i := range l.chunks.len() {
		if c := l.chunks.at(i); c.state < chunkWritten {
			sources, first = append(sources, lookup.Source{Batches: c.batches()}), min(first, c.base)
		}
	}
	if u.findAborted(first, l.end) {
		u.committed.memoryDone = true
		u.run(nil, sources)
	}
}

// findAborted gives the query its own copy of the aborted ranges in [first, next), for a worker to
// use. It returns false if it has to load an index first.
func (u *timeLookup) findAborted(first, next core.Offset) bool {
	recent := u.committed.recent
	q := abortSearch{first: max(first, u.log.start), next: min(next, u.query.Limit)}
	if until := min(q.next, recent.CompleteFrom()); q.first < until {
		if g := q.advance(u.log, until, u.lookups.mono); g != nil {
			u.load(g)
			return false
		}
	}
	own := new(format.RangeSet)
	own.Add(q.copyRanges(recent)...)
	u.query.Aborted = aborted.Filter{own}
	return true
}

// committedScanDone keeps the result of a scan if it is the best so far.
func (u *timeLookup) committedScanDone(j *lookup.Job) {
	c, hit := u.committed, &j.Hit
	if j.Found && c.beatenBy(hit.Timestamp, hit.Offset) {
		c.best = Lookup{Offset: hit.Offset, Timestamp: hit.Timestamp, Epoch: hit.Epoch}
	}
	if g := u.log.segmentByNumber(u.last); g != nil && j.Found && hit.Timestamp == g.maxTime() {
		c.scans[u.last] = 2 // it has nothing better
	}
	u.requeue()
}
