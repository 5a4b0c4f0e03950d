package segment

import (
	"cmp"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/lookup"
)

// Lookup is the result of a lookup by timestamp.
type Lookup struct {
	Offset    core.Offset // -1 if no record matches
	Timestamp int64       // milliseconds; -1 if no record matches
	Epoch     core.LeaderEpoch
}

var noMatch = Lookup{Offset: -1, Timestamp: -1}

// LookupOwner receives the result of a lookup.
type LookupOwner interface {
	LookupDone(found Lookup, err error)
}

// lookups finds records by timestamp.
type lookups struct {
	*environment
	jobs     *jobQueue
	removals *removals
	indexes  *indexLoader
	waiting  []*timeLookup // to be continued in the next turn
}

// timeLookup is one lookup in progress. For each segment, the index gives the starting position and
// a worker decodes the batches. Chunks that are only in memory are searched last.
type timeLookup struct {
	lookups  *lookups
	log      *Log
	query    lookup.Query
	owner    LookupOwner
	through  core.Index         // segments up to this index have been searched
	last     core.SegmentNumber // the last segment searched, which may have grown since
	written  core.Offset        // where the log's written data ended when that segment was searched
	chunk    core.Index         // chunks up to this index have been searched
	pinned   *segment
	fullScan bool // for Max: the indexed record is gone, so scan everything

	committed *committedMax // only for LookupMaxCommitted
}

func (s *lookups) enqueue(l *Log, q lookup.Query, owner LookupOwner) *timeLookup {
	q.First, q.Limit = l.start, l.ReachedOffset(l.options.Durability)
	if l.replica != nil {
		q.Limit = l.replica.commitOffset
	}
	l.usedAt = s.mono
	u := &timeLookup{lookups: s, log: l, query: q, owner: owner}
	s.waiting = append(s.waiting, u) // Flush starts it, so the owner is never called synchronously
	return u
}

// step continues all waiting lookups.
func (s *lookups) step() {
	waiting := s.waiting
	s.waiting = nil
	for _, u := range waiting {
		u.step()
	}
}

// step continues the lookup where it stopped.
func (u *timeLookup) step() {
	l := u.log
	if l.state == logDropped {
		u.finish(noMatch, ErrLogDropped)
		return
	}
	for _, g := range l.segments {
		if !g.statsKnown && !g.empty() && (g != l.active() || !g.indexComplete()) {
			u.load(g)
			return
		}
		if (u.committed != nil || u.query.Max) && u.failsAt(g) {
			return
		}
	}
	if u.committed != nil {
		u.stepCommitted()
		return
	}
	if u.query.Max {
		u.stepMax()
		return
	}
	written := l.writtenOffset()
	for _, g := range l.segments {
		// Segment numbers do not give the order: a compacted segment has a higher number than
		// those after it.
		seen := u.through > 0 && (g.lastIndex <= u.through || g.header.Segment == u.last)
		if g.header.Segment == u.last && u.written < min(written, g.next, u.query.Limit) {
			seen = false // a chunk has moved from memory to the segment since it was searched
		}
		if !seen && u.failsAt(g) {
			return
		}
		if seen || g.empty() || g.next <= u.query.First || g.maxTime() < u.query.Timestamp {
			continue
		}
		if !g.indexComplete() {
			u.load(g)
			return
		}
		u.through, u.last, u.written = g.lastIndex, g.header.Segment, written
		entry, ok := g.index.FindTime(u.query.Timestamp)
		if !ok || entry.Position >= l.writtenEnd(g) {
			continue
		}
		u.run(g, []lookup.Source{l.lookupSource(g, entry)})
		return
	}
	for i := range l.chunks.len() {
		c := l.chunks.at(i)
		if c.state >= chunkWritten || c.lastIndex <= u.chunk || c.maxTimestamp < u.query.Timestamp {
			continue
		}
		u.chunk = c.lastIndex
		u.run(nil, []lookup.Source{{Batches: c.batches()}})
		return
	}
	u.finish(noMatch, nil)
}

// failsAt ends the lookup with an error if the result may be among the records that a segment's index lacks.
func (u *timeLookup) failsAt(g *segment) bool {
	if g.next <= u.query.First {
		return false
	}
	err := cmp.Or(u.lookups.awaitIndex(g), u.lookups.awaitRebuilds(g))
	if err != nil {
		u.finish(noMatch, err)
	}
	return err != nil
}

// stepMax looks for the record with the greatest timestamp, at the position that the segment
// indexes give. If that record is outside the readable range, it scans everything.
func (u *timeLookup) stepMax() {
	l := u.log
	newest := format.TimestampNone
	for _, g := range l.segments {
		if !g.empty() && g.next > u.query.First {
			newest = max(newest, g.maxTime())
		}
	}
	for i := range l.chunks.len() {
		if c := l.chunks.at(i); c.state < chunkWritten {
			newest = max(newest, c.maxTimestamp)
		}
	}
	if newest == format.TimestampNone {
		u.finish(noMatch, nil)
		return
	}
	var sources []lookup.Source
	var first *segment
	for _, g := range l.segments {
		if g.empty() || g.next <= u.query.First || !u.fullScan && g.maxTime() < newest {
			continue
		}
		if !g.indexComplete() {
			if !u.fullScan {
				u.load(g)
				return
			}
			sources = append(sources, l.lookupSource(g, format.IndexEntry{}))
			continue
		}
		entry := format.IndexEntry{}
		if !u.fullScan {
			entry, _ = g.index.Find(g.index.MaxTimestampOffset)
		}
		sources = append(sources, l.lookupSource(g, entry))
		if first = g; !u.fullScan {
			break
		}
	}
	if first == nil || u.fullScan {
		for i := range l.chunks.len() {
			if c := l.chunks.at(i); c.state < chunkWritten && (u.fullScan || c.maxTimestamp == newest) {
				sources = append(sources, lookup.Source{Batches: c.batches()})
			}
		}
	}
	u.run(first, sources)
}

func (l *Log) lookupSource(g *segment, e format.IndexEntry) lookup.Source {
	x := lookup.Source{Path: g.path, Header: g.header, End: l.writtenEnd(g), IndexLimit: g.indexLimit(),
		Next: min(g.next, l.writtenOffset())}
	if e.Position > 0 {
		x.From = format.SealedPoint{Segment: g.header.Segment, Position: e.Position,
			Index: e.Index - 1, NextOffset: e.Offset}
	}
	return x
}

// run submits a search of the sources to a worker.
func (u *timeLookup) run(g *segment, sources []lookup.Source) {
	if g != nil {
		u.pin(g)
	}
	u.lookups.jobs.submit(&lookup.Job{Files: u.lookups.awaitedFS(background.Read), Query: u.query, Sources: sources,
		Decompress: u.lookups.options.Decompress, OnDone: u.searchDone})
}

func (u *timeLookup) searchDone(j *lookup.Job) {
	u.unpin()
	switch {
	case j.Err != nil:
		u.finish(noMatch, j.Err)
	case u.committed != nil:
		u.committedScanDone(j)
	case j.Found:
		u.finish(Lookup{Offset: j.Hit.Offset, Timestamp: j.Hit.Timestamp, Epoch: j.Hit.Epoch}, nil)
	case u.query.Max && u.fullScan:
		u.finish(noMatch, nil)
	default:
		u.fullScan = u.query.Max
		u.requeue()
	}
}

// load loads a segment's index, and then continues the lookup.
func (u *timeLookup) load(g *segment) {
	u.pin(g)
	if !u.lookups.indexes.load(g, u) {
		u.requeue()
	}
}

func (u *timeLookup) indexLoaded(err error) {
	if err != nil {
		u.finish(noMatch, err)
		return
	}
	u.requeue()
}

// requeue continues the lookup in the next turn.
func (u *timeLookup) requeue() {
	u.unpin()
	u.lookups.waiting = append(u.lookups.waiting, u)
}

func (u *timeLookup) pin(g *segment) {
	u.pinned = g
	g.readers++
}

func (u *timeLookup) unpin() {
	if g := u.pinned; g != nil {
		u.pinned = nil
		u.lookups.removals.unpin(g)
	}
}

func (u *timeLookup) finish(found Lookup, err error) {
	u.unpin()
	u.owner.LookupDone(found, err)
}
