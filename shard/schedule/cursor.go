package schedule

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// cursor iterates over a run with one block in memory. The run may be consumed or extended between
// steps.
type cursor struct {
	// If ready is set, head is the message at location. Otherwise head.Position is only a lower
	// bound for the run's remaining messages. The bound avoids reading a run until it may hold the
	// next message to deliver.
	head     message
	ready    bool
	run      *state.Run
	location state.Location
	rest     decoder // the rest of the block, after head
	reader   reader
	kept     int   // size of the copy that backs head and rest; 0 if the reader does
	corrupt  int64 // messages that were skipped because their block is lost
}

// seek loads the message at the cursor's location, after skipping the blocks that end at or before
// the given position. It returns false if it must wait for a block to be read.
func (c *cursor) seek(after state.Position) bool {
	blocks := c.run.Blocks
	i := sort.Search(len(blocks), func(i int) bool {
		b := &blocks[i]
		return c.location.Before(state.Location{Block: b.Offset, Index: b.Count}) && after.Before(b.Last)
	})
	if i == len(blocks) {
		c.head.Position = state.End
		return true
	}
	if c.location.Block != blocks[i].Offset {
		c.location = state.Location{Block: blocks[i].Offset}
	}
	block, loaded := c.reader.value(c.location.Block)
	switch {
	case !loaded:
		return false
	case block == nil:
		if c.reader.lost {
			c.corrupt += blocks[i].Count - c.location.Index
		}
		c.location.Index = blocks[i].Count
		return true
	}
	c.rest, c.ready, c.kept = block, true, 0
	for range c.location.Index + 1 {
		c.head = c.rest.message()
	}
	return true
}

// pop advances past the head, whose body stays valid until the next seek.
func (c *cursor) pop() {
	c.location.Index++
	if c.ready = len(c.rest) > 0; c.ready {
		c.head = c.rest.message()
	}
}

func (c *cursor) bytes() int64 { return int64(c.kept + cap(c.reader.batches)) }

// shrink releases the cursor's block, keeping a copy of the next messages that fit in bytesMax. The
// rest are read again when needed. The awaited argument is true if this cursor is next in delivery
// order. Such a cursor always keeps its current message or its pending read.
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

// cursors iterates over several runs in delivery order. There are few runs, so no heap is needed.
type cursors struct {
	*writer
	list  []*cursor
	after state.Position // blocks that end at or before this position are skipped
	from  core.Offset    // blocks below this offset are skipped
}

// refresh starts a step. It adds cursors for runs that have none, and updates all cursors for
// changes made to their runs since the last step.
func (s *cursors) refresh(runs []*state.Run) {
	s.list = slices.DeleteFunc(s.list, func(c *cursor) bool { return len(c.run.Blocks) == 0 })
	for _, r := range runs[min(len(s.list), len(runs)):] { // the table keeps its runs in order
		s.list = append(s.list, &cursor{run: r, location: state.Location{Block: s.from}, reader: reader{writer: s.writer}})
	}
	for _, c := range s.list {
		if first := c.run.First(); c.location.Before(first) {
			c.location, c.ready = first, false
		}
		if c.head.Position == state.End {
			c.head.Position = state.Start
		}
	}
}

// first returns the cursor with the next message, if that message sorts before the given position.
// It returns false if a block must be read to find out.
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

// lowest returns the cursor with the lowest head before the given position, or nil.
func (s *cursors) lowest(before state.Position) (lowest *cursor) {
	for _, c := range s.list {
		if c.head.Before(before) {
			lowest, before = c, c.head.Position
		}
	}
	return lowest
}

// consume removes from each run the messages that its cursor has passed, by adding ops to the
// pending change.
func (s *cursors) consume() {
	for _, c := range s.list {
		if c.run.First().Before(c.location) {
			s.change.ops.Consume(c.run.ID, c.location)
		}
	}
}
