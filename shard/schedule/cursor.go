package schedule

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// cursor walks over a run with one block in memory. Others may consume the run or add to it
// between two steps.
type cursor struct {
	// head is the message at place while ready. Else its position is one that no message from place
	// on lies before, so that a run is not read until it may have the next message.
	head   message
	ready  bool
	run    *state.Run
	place  state.Place
	rest   decoder // of the block, behind head
	reader reader
	kept   int // the size of the copy that head and rest lie in; 0: they lie in the reader
}

// seek finds the first message from place on that lies in a block which reaches behind a position.
// False: it has to be read first.
func (c *cursor) seek(after state.Position) bool {
	blocks := c.run.Blocks
	i := sort.Search(len(blocks), func(i int) bool {
		b := &blocks[i]
		return c.place.Before(state.Place{Block: b.Offset, Index: b.Count}) && after.Before(b.Last)
	})
	if i == len(blocks) {
		c.head.Position = state.End
		return true
	}
	if c.place.Block != blocks[i].Offset {
		c.place = state.Place{Block: blocks[i].Offset}
	}
	block, loaded := c.reader.value(c.place.Block)
	switch {
	case !loaded:
		return false
	case block == nil:
		c.place.Index = blocks[i].Count
		return true
	}
	c.rest, c.ready, c.kept = block, true, 0
	for range c.place.Index + 1 {
		c.head = c.rest.message()
	}
	return true
}

// pop moves behind the head, whose body stays good until the next seek.
func (c *cursor) pop() {
	c.place.Index++
	if c.ready = len(c.rest) > 0; c.ready {
		c.head = c.rest.message()
	}
}

func (c *cursor) bytes() int64 { return int64(c.kept + cap(c.reader.batches)) }

// shrink gives up the block but for a copy of the next messages that fit a size. The others are
// read again when their turn comes. A cursor that is waited for keeps its head, or its read.
func (c *cursor) shrink(bytesMax int64, awaited bool) {
	if c.bytes() <= bytesMax || awaited && (!c.ready || c.kept == len(c.head.body)) {
		return
	}
	c.reader.release()
	head, rest := len(c.head.body), 0
	if !c.ready || !awaited && int64(head) > bytesMax {
		c.head.body, c.rest, c.ready, c.kept = nil, nil, false, 0
		return
	}
	for d := c.rest; len(d) > 0; rest = len(c.rest) - len(d) {
		if d.message(); int64(head+len(c.rest)-len(d)) > bytesMax {
			break
		}
	}
	kept := slices.Concat(c.head.body, c.rest[:rest])
	c.head.body, c.rest, c.kept = kept[:head], kept[head:], len(kept)
}

// cursors walk over several runs in the order of delivery. There are few, so they need no heap.
type cursors struct {
	*writer
	list  []*cursor
	after state.Position // blocks that end here or before are passed over
}

// follow begins a step: it adds cursors for those of some runs that have none, and takes in what
// others have done to all.
func (s *cursors) follow(runs []*state.Run) {
	s.list = slices.DeleteFunc(s.list, func(c *cursor) bool { return len(c.run.Blocks) == 0 })
	for _, r := range runs[min(len(s.list), len(runs)):] { // the table keeps its runs in order
		s.list = append(s.list, &cursor{run: r, reader: reader{writer: s.writer}})
	}
	for _, c := range s.list {
		if first := c.run.First(); c.place.Before(first) {
			c.place, c.ready = first, false
		}
		if c.head.Position == state.End {
			c.head.Position = state.Start
		}
	}
}

// first is the cursor with the next message, if that lies before a position. False: a block has to
// be read to tell.
func (s *cursors) first(before state.Position) (*cursor, bool) {
	for {
		first := s.lowest(before)
		if first == nil || first.ready {
			return first, true
		}
		if !first.seek(s.after) {
			return nil, false
		}
	}
}

// lowest is the cursor that may have the next message, if that may lie before a position.
func (s *cursors) lowest(before state.Position) (lowest *cursor) {
	for _, c := range s.list {
		if c.head.Before(before) {
			lowest, before = c, c.head.Position
		}
	}
	return lowest
}

// consume adds to the change that the runs lose what the cursors have passed.
func (s *cursors) consume() {
	for _, c := range s.list {
		if c.run.First().Before(c.place) {
			s.change.ops.Consume(c.run.ID, c.place)
		}
	}
}
