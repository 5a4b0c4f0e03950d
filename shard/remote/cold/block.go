package cold

import (
	"errors"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// runBytes is about the most that a read walks through to find its first frame.
const runBytes = 8 << 10

var errNotUploaded = errors.New("they were already corrupt when they were uploaded")

// contents is what a worker has found in a download. It never changes afterward.
type contents struct {
	page   object.Entries
	header *object.Header

	// Every offset of a block is in one of its runs or holes. Both are in offset order.
	runs  []run
	holes []hole
}

// run is a sequence of intact, contiguous frames in a block.
type run struct {
	next          core.Offset
	position, end int
}

// hole is a range of offsets that a block has lost.
type hole struct {
	base, next core.Offset
	cause      error
}

func (h hole) sameOffsets(other hole) bool { return h.base == other.base && h.next == other.next }

// verifyBlock checks every frame of a block. Corruption loses only the frames that it touches,
// unless it hides where the next one begins. It returns an error if intact data is not what the block
// should hold.
func verifyBlock(b *object.Block, data []byte, id core.PartitionID) (c contents, err error) {
	next, gapCause := b.Base, errNotUploaded
	for at := 0; at < len(data); {
		h, _, err := b.ParseFrame(data[at:], id, next)
		switch {
		case errors.Is(err, object.ErrForeign), errors.Is(err, format.ErrFrameUnknown):
			return contents{}, err
		case err != nil && !errors.Is(err, format.ErrFramePayload):
			if at, gapCause = nextFrame(data, at), err; at < len(data) {
				continue
			}
			c.holes = append(c.holes, hole{next, b.Next, err})
			return c, nil
		}
		gap, end := h.BaseOffset > next, at+format.FrameHeaderBytes+int(h.Bytes)
		if gap {
			c.holes = append(c.holes, hole{next, h.BaseOffset, gapCause})
		}
		switch last := len(c.runs) - 1; {
		case err != nil:
			c.holes = append(c.holes, hole{h.BaseOffset, h.Next(), err})
		case gap || last < 0 || c.runs[last].end != at || at-c.runs[last].position >= runBytes:
			c.runs = append(c.runs, run{h.Next(), at, end})
		default:
			c.runs[last].next, c.runs[last].end = h.Next(), end
		}
		at, next, gapCause = end, h.Next(), errNotUploaded
	}
	if next != b.Next {
		return contents{}, object.ErrForeign
	}
	return c, nil
}

// nextFrame returns where the frame begins that follows one with a corrupt header, or len(data). It
// steps over the frame's batches. A search for the next header could find one that a message contains.
func nextFrame(data []byte, at int) int {
	for rest := data[min(at+format.FrameHeaderBytes, len(data)):]; len(rest) > 0; {
		if _, err := format.ParseFrameHeader(rest); err == nil {
			return len(data) - len(rest)
		}
		batch, after, err := proto.NextBatch(rest)
		if rest = after; err != nil || batch.ValidateCRC() != nil {
			break
		}
	}
	return len(data)
}

// holeFrom returns the first hole that ends after an offset, or nil.
func (c *contents) holeFrom(offset core.Offset) *hole {
	i := sort.Search(len(c.holes), func(i int) bool { return c.holes[i].next > offset })
	if i == len(c.holes) {
		return nil
	}
	return &c.holes[i]
}

// position returns where the run begins that has an offset.
func (c *contents) position(offset core.Offset) int {
	return c.runs[sort.Search(len(c.runs), func(i int) bool { return c.runs[i].next > offset })].position
}
