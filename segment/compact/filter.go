package compact

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file decides which records a pass keeps.

// shouldKeep reports whether a record survives compaction.
func (c *Pass) shouldKeep(r *proto.Record) bool {
	offset := core.Offset(r.Offset)
	if offset < c.LogStart {
		return false
	}
	if r.Key == nil || c.TrimOnly {
		return true
	}
	if r.Value == nil && offset < c.droppable {
		return false
	}
	newest, ok := c.keys.newest(hashKey(r.Key))
	return !ok || offset >= newest
}

// wouldChange reports whether compaction would change anything in a segment.
func (c *Pass) wouldChange(s *Segment) (bool, error) {
	if c.torn[s.Header.Segment] { // later passes would skip it once it is below the clean point
		return true, nil
	}
	lastMarker := c.lastMarker(*s)
	err := c.walk(s, func(h *format.FrameHeader, payload []byte) error {
		if c.obsolete(h, payload, lastMarker) || h.Flags&format.FrameTransactional != 0 {
			return errStopWalk
		}
		if h.Kind != format.FrameData {
			return nil
		}
		return format.EachBatch(payload, func(_ int, b proto.Batch) error {
			if b.Count() == 0 && !c.lastOfProducer(b) || c.isAborted(b) {
				return errStopWalk
			}
			return c.eachRecord(b, c.shouldKeep)
		})
	})
	if errors.Is(err, errStopWalk) {
		return true, nil
	}
	return false, err
}

func (c *Pass) lastOfProducer(b proto.Batch) bool {
	last, ok := c.producers[b.ProducerID()]
	return ok && last == core.Offset(b.BaseOffset())
}

// recordOrder checks that a batch's offsets increase. A compressed batch may have been stored without that check, and
// an audit could not tell its records apart.
type recordOrder struct {
	next   int64
	broken bool
}

func (o *recordOrder) add(r *proto.Record) {
	o.next, o.broken = r.Offset+1, o.broken || r.Offset < o.next
}

// filterPayload builds a data frame's payload without the records that compaction removes.
func (c *Pass) filterPayload(payload []byte) ([]byte, error) {
	c.payload = c.payload[:0]
	err := format.EachBatch(payload, func(_ int, b proto.Batch) error {
		if c.TrimOnly && core.Offset(b.NextOffset()) > c.LogStart { // keep it unchanged
			c.payload = append(c.payload, b...)
			return nil
		}
		if c.isAborted(b) {
			c.Stats.RecordsRead += int64(b.Count())
			return nil
		}
		before, kept := len(c.payload), 0
		var out []byte
		var order recordOrder
		keep := func(r *proto.Record) bool {
			order.add(r)
			return c.shouldKeep(r)
		}
		err := format.WithinBudget(c.Decompress, b, func(bytesMax int) (err error) {
			order = recordOrder{}
			out, kept, err = c.filter.Append(c.payload, b, bytesMax, keep)
			return err
		}, c.releaseBuffers)
		if err == format.ErrNoMemory {
			err = c.stream(b, func(s proto.BatchStream) (err error) {
				order = recordOrder{}
				out, kept, err = s.Filter(c.payload, keep)
				return err
			})
		}
		if err == format.ErrNoMemory {
			return err
		}
		if err != nil || order.broken { // an unreadable batch is kept as it is
			c.payload = append(c.payload[:before], b...)
			return nil
		}
		c.payload = out
		c.Stats.RecordsRead += int64(b.Count())
		c.Stats.RecordsKept += int64(kept)
		if kept == 0 && !c.lastOfProducer(b) {
			c.payload = c.payload[:before]
		}
		return nil
	})
	if err == nil && len(c.payload) > format.FramePayloadBytesMax {
		err = ErrFrameTooLarge
	}
	return c.payload, err
}
