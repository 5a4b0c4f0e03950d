package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// retention finds what a log keeps for too long or beyond its size, and removes what lies before
// its start.
type retention struct {
	*environment
	logs     *logLists
	tails    *tails
	removals *removals
	indexes  *indexes
	looks    int // into files, under way
}

// Retention moves the log start, durably, and space follows: segments that lie before it are
// removed, and one that is written to is ended when most of it does. A segment goes only when
// a later state can start the log.
//
// By age the log start moves to the first frame that is young enough, wherever that lies, but
// never past the owner's hold. By size it moves over whole segments, and into one that alone
// holds more than it should.

// upTo is where the log should start. By size it counts records alone, so that groups
// which commit often do not shorten what they can read; but what their cursors take beyond
// as much again counts too, for the disk has a bound.
func (s *retention) upTo(l *Log) core.Offset {
	start, most, hold := l.start, l.options.RetentionBytes, l.retentionHold()
	size := int64(0) // of the segments from g on, and in it that of their cursors
	for _, g := range l.segments {
		size += g.bytes()
	}
	cursors, counted, known := int64(0), false, false
	first := 0
	for i, g := range l.segments[:max(0, len(l.segments)-1)] {
		next := l.segments[i+1].header.BaseOffset
		if next <= l.start { // about to go, or waiting for a state
			size, first = size-g.bytes(), i+1
			continue
		}
		tooLarge := false
		if left := size - g.bytes(); most >= 0 && left >= most {
			if !counted {
				cursors, known = s.cursorBytes(l.segments[i:])
				counted = true
			}
			tooLarge = left-most >= most || known && left-(cursors-g.cursors()) >= most
		}
		tooOld := l.options.RetentionNanos >= 0 && g.appendLast != 0 && next <= hold &&
			s.age(g.appendLast) > l.options.RetentionNanos
		if !tooLarge && !tooOld || !l.restorable(i) {
			break
		}
		start, first = next, i+1
		size, cursors = size-g.bytes(), cursors-g.cursors()
	}
	if most >= 0 && size-2*most > l.options.SegmentBytes && l.segments[first].bytes() > most {
		// it was written before the log had this bound
		return s.within(l, start, first, format.FileHeaderBytes+size-most)
	}
	if hold = max(hold, start); max(start, l.retention.aged.offset) >= hold {
		return hold // all records before it are old enough, so there is nothing to look for
	}
	return min(s.within(l, start, first, 0), hold)
}

// cursorBytes adds up what cursors take in segments. Those whose index is not at hand are
// asked for it, and the next look may know.
func (s *retention) cursorBytes(segments []*segment) (bytes int64, known bool) {
	known = true
	for _, g := range segments {
		if !g.learned && !g.indexWhole() {
			known = false
			s.indexes.load(g, indexLearner{})
			continue
		}
		bytes += g.cursors()
	}
	return bytes, known
}

// indexLearner has an index loaded for what the segment learns from it.
type indexLearner struct{}

func (indexLearner) indexLoaded(error) {}

// removeTrimmed removes the segments that lie before the log start.
func (s *retention) removeTrimmed(l *Log) {
	n := 0
	for n+1 < len(l.segments) && l.segments[n+1].header.BaseOffset <= l.start && l.restorable(n) {
		g := l.segments[n]
		if g.lastIndex > l.sealed.Index {
			break
		}
		if g.users > 0 || g.readers > 0 || g.indexJob != nil {
			// soon; the later ones do not go before it
			l.retention.swept = false
			break
		}
		n++
	}
	if n == 0 || l.replica != nil && !l.worthRemoving(n) {
		return
	}
	for _, g := range l.segments[:n] {
		s.stats.Retained++
		s.dropChunksOf(l, g)
		s.removals.segment(g)
	}
	l.segments = append(l.segments[:0], l.segments[n:]...)
	l.forgetDamage()
	if l.replica != nil { // who is sent the first entry is told the term before it
		l.epochs.TrimIndex(l.segments[0].header.BaseIndex - 1)
	} else {
		l.epochs.Trim(l.start)
	}
}

// fewEntries is how many entries without records may stay before the start of a replicated log.
const fewEntries = 64

// worthRemoving says whether the first n segments hold records or many entries. Without them a new
// replica needs a copy, which a few entries that open epochs are not worth.
func (l *Log) worthRemoving(n int) bool {
	return l.start > 0 || l.segments[n].header.BaseIndex > fewEntries
}

// dropChunksOf takes a removed segment's chunks out of memory.
func (s *retention) dropChunksOf(l *Log, g *segment) {
	for l.chunks.len() > 0 {
		c := l.chunks.at(0)
		if c.segment != g || c.state != chunkSealed {
			return
		}
		s.tails.dropFirst(l, c)
	}
}

// endTrimmedBytesMin is how large a segment is that ends although some of its records stay.
const endTrimmedBytesMin = 1 << 20
