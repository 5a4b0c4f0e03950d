package remote

import (
	"bytes"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// An object replaces local segments, and a rewrite replaces objects. This file checks each replacement
// before it counts, without relying on the code that has built it.

var errIncomplete = errors.New("the upload would leave out records")

// check reads the object's frames back from its buffers, on a worker. They must be intact, and have all
// offsets from the start of the export to its last frame, except those that it may skip.
func (u *upload) check(e *segment.Export) error {
	buffers := make([]io.Reader, len(u.builder.Buffers))
	for i, b := range u.builder.Buffers {
		if i == 0 {
			b = b[object.HeaderBytes:]
		}
		buffers[i] = bytes.NewReader(b)
	}
	frames := &io.LimitedReader{R: io.MultiReader(buffers...), N: int64(u.builder.Size() - object.HeaderBytes)}
	next, skipped, sum := e.From, segment.OffsetSet(e.Skipped), crc32.New(format.Castagnoli)
	head, scratch := make([]byte, format.FrameHeaderBytes), make([]byte, checkScratchBytes)
	for frames.N > 0 {
		h, err := readFrame(frames, head, scratch, sum)
		if err != nil {
			return fmt.Errorf("%w: the entry at offset %d is corrupt in memory: %w", errIncomplete, next, err)
		}
		if !skipped.Contains(format.OffsetRange{First: next, Next: h.BaseOffset}) {
			return fmt.Errorf("%w: offsets %v", errIncomplete, segment.OffsetsIn(next, h.BaseOffset))
		}
		next = h.Next()
	}
	return nil
}

// checkScratchBytes fits in a CPU's first-level cache.
const checkScratchBytes = 16 << 10

// readFrame reads one frame, and verifies its checksums.
func readFrame(r io.Reader, head, scratch []byte, sum hash.Hash32) (format.FrameHeader, error) {
	if _, err := io.ReadFull(r, head); err != nil {
		return format.FrameHeader{}, err
	}
	h, err := format.ParseFrameHeader(head)
	if err != nil {
		return h, err
	}
	sum.Reset()
	if _, err := io.CopyBuffer(sum, io.LimitReader(r, int64(h.Bytes)), scratch); err != nil || sum.Sum32() != h.PayloadCRC {
		return h, format.ErrFramePayload
	}
	return h, nil
}

// checkContinues verifies that an object leaves no gap after the draft's last one. A page would hide that gap from
// all later checks.
func (s *session) checkContinues(e *object.Entry) error {
	if gap := segment.OffsetsIn(max(s.manifest.addedTo, s.Replica.LogStartOffset()), e.Base); len(gap) > 0 {
		return fmt.Errorf("%w: offsets %v", errIncomplete, gap)
	}
	return nil
}

// rejectDraft ends the session after a failed check. The next one starts from the committed manifest.
func (s *session) rejectDraft(err error) {
	s.Shard.Ports.Log.Error("an upload of a partition is incomplete, so it replaces nothing; will retry",
		s.logAttrs("error", err)...)
	if s.rewrites.running {
		if !s.manifest.draft.Offloads {
			s.rewriteErr = err
		}
		s.abandonRewrite(0)
	} else {
		s.endSession()
	}
}

// checkRewrite verifies that the objects of a finished rewrite have every offset that the committed manifest's
// objects still provide.
func (s *session) checkRewrite() error {
	lacking := segment.OffsetsOf(s.Manifest.Entries).
		Without(segment.OffsetsIn(0, s.Replica.LogStartOffset())).
		Without(s.skippable()).
		Without(segment.OffsetsOf(s.manifest.draft.Entries))
	if len(lacking) > 0 {
		return fmt.Errorf("%w: offsets %v", errIncomplete, lacking)
	}
	return nil
}
