package segment

import (
	"encoding/binary"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

type chunkState uint8

const (
	chunkOpen    chunkState = iota // frames may be added
	chunkClosed                    // padded; waits for the writer
	chunkIssued                    // write in flight
	chunkWritten                   // in the segment, not fsynced
	chunkSealed                    // fsynced; kept for readers
)

// chunkPointBytes is the distance between entries in a chunk's sparse index of frames.
const chunkPointBytes = 4 << 10

// chunkPoint maps a frame's base offset to its position in the slab.
type chunkPoint struct {
	base core.Offset
	at   int32
}

// chunk is a run of a log's frames in memory, laid out as in the segment: write mark, frames, and
// zero padding to the disk alignment. A tail chunk collects small batches. A direct chunk is one
// large batch in the slab that it arrived in.
//
// Invariants: start is a multiple of core.DiskAlignment; frames fill [start+FrameHeaderBytes, used)
// without a gap.
type chunk struct {
	log      *Log
	slab     *core.Slab
	start    int // position of the write mark in the slab
	used     int // end of the last whole frame in the slab
	placedAt int // where copying to the journal last stopped, if recorded
	pointAt  int // the first frame at or after this position gets the next entry in points
	readTo   int // readers may refer to the slab up to this position
	limit    int // how far the chunk may grow
	state    chunkState

	frameOpen   bool // a frame at used is still collecting batches
	frameFlags  uint16
	frameUsed   int    // end of its payload so far
	frameCRC    uint32 // of its payload before frameSummed
	frameSummed int    // end of the bytes that frameCRC covers
	frameTime   int64
	frameBase   core.Offset

	firstIndex, lastIndex core.Index // lastIndex < firstIndex while there is no frame
	base, next            core.Offset
	maxTimestamp          int64 // greatest record timestamp, or TimestampNone
	ranges                int   // at least the number of ranges that its markers abort
	direct                bool  // the slab arrived with its batch
	burst                 burstState
	level                 core.Durability
	bypass                bool // at least one frame goes to the segment without the journal

	segment  *segment
	position int64 // file position of the write mark; -1 until issued

	snapshot *stateJob // derived state at the chunk's end, to become a .state file
	points   []chunkPoint

	list    *chunkList    // the cache's list that has the chunk in byAge; nil while it is open
	origin  uint8         // the slab's Origin; the chunk is in a byOrigin list unless it is 0
	links   [2]chunkLinks // indexed by chunkOrder
	charged int64         // bytes charged to the cache budget
}

// burstState is how a chunk is counted in the burst.
type burstState uint8

const (
	burstNone burstState = iota
	burstWaiting
	burstIssued
)

// bytes returns the chunk's size in the segment.
func (c *chunk) bytes() int { return int(format.AlignUp(int64(c.used))) - c.start }

func (c *chunk) empty() bool { return c.used == c.start+format.FrameHeaderBytes }

// addPoint adds a frame to the chunk's sparse index if an entry is due.
func (c *chunk) addPoint(base core.Offset, at int) {
	if at >= c.pointAt {
		c.points = append(c.points, chunkPoint{base: base, at: int32(at)})
		c.pointAt = at + chunkPointBytes
	}
}

// truncatePoints removes the points at or after a slab position.
func (c *chunk) truncatePoints(at int) {
	n := len(c.points)
	for n > 0 && int(c.points[n-1].at) >= at {
		n--
	}
	c.points, c.pointAt = c.points[:n], 0
	if n > 0 {
		c.pointAt = int(c.points[n-1].at) + chunkPointBytes
	}
}

// find returns the slab position from which to scan for an offset.
func (c *chunk) find(offset core.Offset) int {
	i := sort.Search(len(c.points), func(i int) bool { return c.points[i].base > offset })
	if i == 0 {
		return c.start + format.FrameHeaderBytes
	}
	return int(c.points[i-1].at)
}

// frameFields holds the header fields needed to iterate over frames in memory. Checksums are not
// verified, because a chunk's frames were built here or verified when they were read.
type frameFields struct {
	kind  format.FrameKind
	index core.Index
	term  core.Term
	base  core.Offset
	span  uint32
	bytes int
}

func readFrameFields(b []byte) frameFields {
	_ = b[format.FrameHeaderBytes-1]
	return frameFields{
		kind:  format.FrameKind(b[5]),
		index: core.Index(binary.BigEndian.Uint64(b[24:])),
		term:  core.Term(binary.BigEndian.Uint32(b[32:])),
		base:  core.Offset(binary.BigEndian.Uint64(b[40:])),
		span:  binary.BigEndian.Uint32(b[48:]),
		bytes: int(binary.BigEndian.Uint32(b[52:])),
	}
}

// chunkDeque is a list of chunks, oldest first, that reuses its memory.
//
// Invariant: newest is the last element, or nil. Every append needs it, and with many partitions
// the list itself is rarely in the CPU cache.
type chunkDeque struct {
	list   []*chunk
	head   int
	newest *chunk
}

func (d *chunkDeque) len() int        { return len(d.list) - d.head }
func (d *chunkDeque) at(i int) *chunk { return d.list[d.head+i] }

func (d *chunkDeque) last() *chunk { return d.newest }

func (d *chunkDeque) push(c *chunk) {
	if d.head > 32 && d.head > len(d.list)/2 {
		n := copy(d.list, d.list[d.head:])
		clear(d.list[n:])
		d.list, d.head = d.list[:n], 0
	}
	d.list = append(d.list, c)
	d.newest = c
}

func (d *chunkDeque) popFirst() *chunk {
	c := d.list[d.head]
	d.list[d.head] = nil
	d.head++
	if d.head == len(d.list) {
		d.list, d.head, d.newest = d.list[:0], 0, nil
	}
	return c
}

func (d *chunkDeque) popLast() *chunk {
	c := d.newest
	d.list[len(d.list)-1] = nil
	d.list = d.list[:len(d.list)-1]
	if d.head == len(d.list) {
		d.list, d.head, d.newest = d.list[:0], 0, nil
	} else {
		d.newest = d.list[len(d.list)-1]
	}
	return c
}

// findOffset returns the position of the first chunk that ends after the offset, or len.
func (d *chunkDeque) findOffset(offset core.Offset) int {
	return sort.Search(d.len(), func(i int) bool { return d.at(i).next > offset })
}

// findIndex returns the position of the first chunk that ends at or after the index, or len.
func (d *chunkDeque) findIndex(index core.Index) int {
	return sort.Search(d.len(), func(i int) bool { return d.at(i).lastIndex >= index })
}

func (l *Log) chunkWithSnapshot() *chunk {
	for i := range l.chunks.len() {
		if c := l.chunks.at(i); c.snapshot != nil {
			return c
		}
	}
	return nil
}

// chunkOrder selects one of a chunk's pairs of links, so that it can be in two lists at once.
type chunkOrder uint8

const (
	byAge chunkOrder = iota
	byOrigin
)

type chunkLinks struct{ older, newer *chunk }

// chunkList is a doubly linked list of closed chunks. A list is always used with the same order.
type chunkList struct {
	oldest, newest *chunk
	bytes          int64 // the sum of chunk.charged
}

func (l *chunkList) push(c *chunk, order chunkOrder) {
	c.links[order] = chunkLinks{older: l.newest}
	if l.newest != nil {
		l.newest.links[order].newer = c
	} else {
		l.oldest = c
	}
	l.newest = c
	l.bytes += c.charged
}

func (l *chunkList) remove(c *chunk, order chunkOrder) {
	links := c.links[order]
	if links.older != nil {
		links.older.links[order].newer = links.newer
	} else {
		l.oldest = links.newer
	}
	if links.newer != nil {
		links.newer.links[order].older = links.older
	} else {
		l.newest = links.older
	}
	c.links[order] = chunkLinks{}
	l.bytes -= c.charged
}
