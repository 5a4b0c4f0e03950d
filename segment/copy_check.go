package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

var errCopyIncomplete = errors.New("the copy lacks records that this replica has")

// checkCoverage verifies that a finished copy has every committed offset that the log has. It uses neither
// the pieces nor the gaps that the copy has recorded, only the bounds of its segments. The remote argument
// has the offsets that are in the bucket, according to the copy's state.
func (c *Copy) checkCoverage(remote format.OffsetRange) error {
	if c.Diverged {
		return nil
	}
	l := c.log
	if l.replica.appliedOffset < c.dataDir.Segments[0].Header.BaseOffset {
		remote.First = 0 // the log ends before the copy begins, and the offsets in between would read as corrupt
	}
	intact := OffsetsIn(l.LocalStart(), l.replica.appliedOffset).Without(l.LostOffsets())
	if lacking := intact.Without(c.covered(remote)); len(lacking) > 0 {
		return fmt.Errorf("%w: offsets %v", errCopyIncomplete, lacking)
	}
	return nil
}

// covered returns the offsets that a finished copy has, or that are trimmed or remote.
func (c *Copy) covered(remote format.OffsetRange) OffsetSet {
	covered := []format.OffsetRange{{Next: c.piece.State.LogStart}, remote}
	for _, g := range c.dataDir.Segments {
		covered = append(covered, format.OffsetRange{First: g.Header.BaseOffset, Next: g.End.NextOffset})
	}
	return NewOffsetSet(covered...)
}

// startEarlier makes the copy begin where the local log does, if the source has lost its first segments, or an
// earlier copy has failed checkCoverage. Write then fills that gap like any other. The source restates its start
// until the copy has reached it, and uploads may move that start.
func (c *Copy) startEarlier(p *transfer.Piece) {
	if p.First.Index == 0 || c.Diverged {
		return
	}
	l, applied := c.log, c.log.replica.appliedOffset
	if c.sourceStart.Index != 0 && c.dataDir.Next.Index != 0 && (p.First == c.sourceStart || p.First.Offset <= applied) {
		p.First = transfer.Point{}
		return
	}
	c.sourceStart = transfer.Point{}
	h, err := format.ParseFrameHeader(p.Frames)
	own := l.copyStart()
	needed := p.First.Offset < min(h.BaseOffset, applied) || l.replica.copyKeepsStart && l.LocalStart() < applied
	if err == nil && needed && own.Index < p.First.Index && l.LocalStart() < h.BaseOffset {
		c.sourceStart, p.First = p.First, own
	}
}
