package formattest

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
)

// scanned is the result of one scan.
type scanned struct {
	Frames []FramePosition
	Holes  []format.Hole
	Torn   bool
	Tail   format.Hole
	End    int64
	Err    error
}

// ScanAll scans a segment as offline inspection does, with holes for its unreadable blocks.
func ScanAll(t testing.TB, s *format.Scanner, r io.ReaderAt, size int64, want *format.FileHeader,
	from *format.SealedPoint) scanned {
	t.Helper()
	var got scanned
	if got.Err = s.Open(r, size, want); got.Err != nil {
		return got
	}
	if from != nil {
		s.Seek(*from)
	}
	s.Skip = format.EverySector()
	got.Err = s.Scan(func(h *format.FrameHeader, payload []byte) error {
		got.Frames = append(got.Frames, FramePosition{Position: s.Position, Header: *h, Payload: bytes.Clone(payload)})
		return nil
	})
	got.Holes, got.Torn, got.Tail, got.End = append([]format.Hole(nil), s.Holes...), s.Torn, s.Tail, s.End
	return got
}

func ScanBytes(t testing.TB, b []byte, want *format.FileHeader) scanned {
	return ScanAll(t, &format.Scanner{}, bytes.NewReader(b), int64(len(b)), want, nil)
}

func SamePositions(a, b []FramePosition) error {
	if len(a) != len(b) {
		return fmt.Errorf("%d frames, want %d", len(a), len(b))
	}
	for i := range a {
		if a[i].Position != b[i].Position || a[i].Header != b[i].Header ||
			!bytes.Equal(a[i].Payload, b[i].Payload) {
			return fmt.Errorf("frame %d is %+v at %d, want %+v at %d", i, a[i].Header,
				a[i].Position, b[i].Header, b[i].Position)
		}
	}
	return nil
}
