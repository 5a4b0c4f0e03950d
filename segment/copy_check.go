package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

var errCopyIncomplete = errors.New("the copy lacks records that this replica has")

// checkCoverage verifies that a finished copy has every committed offset that the log has. It uses neither
// the pieces nor the gaps that the copy has recorded, only the bounds of its segments. The remoteEnd argument
// is the offload limit in the copy's state.
func (c *Copy) checkCoverage(remoteEnd core.Offset) error {
	if c.Diverged {
		return nil
	}
	l := c.log
	covered := []format.OffsetRange{{Next: max(c.piece.State.LogStart, remoteEnd)}}
	for _, g := range c.dataDir.Segments {
		covered = append(covered, format.OffsetRange{First: g.Header.BaseOffset, Next: g.End.NextOffset})
	}
	intact := OffsetsIn(l.LocalStart(), l.replica.appliedOffset).Without(l.LostOffsets())
	if lacking := intact.Without(NewOffsetSet(covered...)); len(lacking) > 0 {
		return fmt.Errorf("%w: offsets %v", errCopyIncomplete, lacking)
	}
	return nil
}

// startEarlier makes the copy begin where the local log does, if the source has lost its first segments. Write
// then fills that gap like any other. The source restates its start until the copy has reached it.
func (c *Copy) startEarlier(p *transfer.Piece) {
	if p.First.Index == 0 || c.Diverged {
		return
	}
	if p.First == c.sourceStart && c.dataDir.Next.Index != 0 {
		p.First = transfer.Point{}
		return
	}
	c.sourceStart = transfer.Point{}
	h, err := format.ParseFrameHeader(p.Frames)
	own := c.log.copyStart()
	if err == nil && p.First.Offset < min(h.BaseOffset, c.log.replica.appliedOffset) &&
		own.Index < p.First.Index && c.log.LocalStart() < h.BaseOffset {
		c.sourceStart, p.First = p.First, own
	}
}
