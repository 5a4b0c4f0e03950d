package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Recovery checks what it writes in place of a segment's frames against the frames that it has accepted.

// errReadsDiffer wraps format.ErrUnreadable, because another attempt may succeed.
var errReadsDiffer = fmt.Errorf("%w: it returned different data than before", format.ErrUnreadable)

// matches reports whether a header is that of the frame.
func (f *recoveredFrame) matches(h *format.FrameHeader) bool {
	return h.Index == f.Index && h.Generation == f.Generation && h.Kind == f.Kind && h.BaseOffset == f.Base &&
		h.Span == f.Span && h.Bytes == f.Bytes
}

// rewriteFrames is rewriteRange for adjacent frames of a segment. It fails if they are no longer the ones that the
// scan found. Writing the result of a faulty read would destroy them.
func rewriteFrames(f core.File, frames []recoveredFrame) error {
	if len(frames) == 0 {
		return nil
	}
	return rewriteVerified(f, frames[0].Position, frames[len(frames)-1].end(), func(b []byte, start int64) error {
		for i := range frames {
			h, _, err := format.ParseFrame(b[min(frames[i].Position-start, int64(len(b))):])
			if err != nil || !frames[i].matches(&h) {
				return fmt.Errorf("%s at byte %d: %w", frames[i].path(), frames[i].Position, errReadsDiffer)
			}
		}
		return nil
	})
}

// rewriteHeader is rewriteFrames for a segment's header.
func rewriteHeader(f core.File, g *segment) error {
	return rewriteVerified(f, 0, format.FileHeaderBytes, func(b []byte, _ int64) error {
		if h, err := format.ParseFileHeader(b); err != nil || h != g.header {
			return fmt.Errorf("the header of %s: %w", g.path, errReadsDiffer)
		}
		return nil
	})
}

// checkReplacement reads back the file of a new segment, which takes over the old one's entries from its base index
// on. It must have every accepted frame up to the last one in the old segment.
func (r *recovery) checkReplacement(f core.File, size int64, g, old *segment) error {
	var wanted []recoveredFrame
	for first, i := -1, 0; i < len(r.accepted); i++ {
		if first < 0 && r.accepted[i].Index >= g.header.BaseIndex {
			first = i
		}
		if first >= 0 && r.accepted[i].segment == old {
			wanted = r.accepted[first : i+1]
		}
	}
	var sc format.Scanner
	defer sc.Release()
	err := sc.Open(f, size, &g.header)
	if err == nil {
		err = sc.ScanEntries(func(h *format.FrameHeader, _ []byte) error {
			if len(wanted) == 0 || !wanted[0].matches(h) {
				return errReadsDiffer
			}
			wanted = wanted[1:]
			return nil
		})
	}
	if errors.Is(err, format.ErrFileHeader) || err == nil && (len(wanted) > 0 || len(sc.Holes) > 0 || sc.Torn) {
		err = errReadsDiffer
	}
	if err != nil {
		return fmt.Errorf("cannot read back %s: %w", g.path, err)
	}
	return nil
}
