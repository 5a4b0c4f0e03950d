package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// positionCacheSets and positionCacheWays size the cache at 1,024 positions, which is more than
	// the number of concurrent readers on most shards.
	positionCacheSets = 128
	positionCacheWays = 8
)

// positionCache remembers where segment reads ended, so that a sequential reader needs no index.
// That saves the index's memory and, for a segment without an index file, a full scan. A reader
// that starts at the beginning of a log never needs an index.
//
// The cache is set-associative: all positions of a segment share one set, where a new position
// replaces the oldest. Readers of other segments thus rarely evict a position, and readers that
// follow each other through a segment share positions. A miss falls back to the index.
type positionCache struct {
	sets [positionCacheSets][positionCacheWays]cachedPosition
	uses uint64
}

// cachedPosition is a file position from which a read of offset can start. The first frame found
// there, ignoring padding and write marks, starts at or before offset.
type cachedPosition struct {
	segment  *segment
	offset   core.Offset
	position int64
	used     uint64
}

func (t *positionCache) set(g *segment) *[positionCacheWays]cachedPosition {
	x := uint64(g.header.Partition)*0x9e3779b97f4a7c15 ^ uint64(g.header.Segment)*0xbf58476d1ce4e5b9
	x ^= x >> 29
	return &t.sets[x*0x94d049bb133111eb>>32%positionCacheSets]
}

// put records the file position at which reading from an offset can start.
func (t *positionCache) put(g *segment, offset core.Offset, position int64) {
	set := t.set(g)
	into := &set[0]
	for i := range set {
		p := &set[i]
		if p.segment == g && p.offset == offset {
			into = p
			break
		}
		if p.used < into.used {
			into = p
		}
	}
	t.uses++
	*into = cachedPosition{segment: g, offset: offset, position: position, used: t.uses}
}

// get returns the file position at which to start reading an offset, if it is known.
func (t *positionCache) get(g *segment, offset core.Offset) (int64, bool) {
	if offset <= g.header.BaseOffset {
		return format.FileHeaderBytes, true
	}
	set := t.set(g)
	for i := range set {
		if p := &set[i]; p.segment == g && p.offset == offset {
			return p.position, true
		}
	}
	return 0, false
}

// invalidate drops the positions of a segment that was truncated or removed.
func (t *positionCache) invalidate(g *segment) {
	set := t.set(g)
	for i := range set {
		if set[i].segment == g {
			set[i] = cachedPosition{}
		}
	}
}
