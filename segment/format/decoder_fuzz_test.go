package format_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// Each fuzz test covers one decoder. Anything that decodes must encode to the same bytes. Otherwise
// the decoder has dropped part of a field, and recovery would lose that part when it copies or
// rewrites the structure.

// FuzzFileHeader decodes an arbitrary 4 KiB block with a valid checksum.
func FuzzFileHeader(f *testing.F) {
	h := formattest.SegmentHeader(3, 7, 2)
	h.Clean[0] = format.CleanPoint{Next: 5, Time: 6}
	b := make([]byte, format.FileHeaderBytes)
	h.Put(b)
	f.Add(b[:format.FileUsed])
	j := formattest.JournalHeader(4)
	j.Put(b)
	f.Add(b[:format.FileUsed])
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _ = format.ParseFileHeader(body)
		b := make([]byte, format.FileHeaderBytes)
		copy(b, body)
		binary.BigEndian.PutUint32(b[format.FileHeaderBytes-4:],
			proto.CRC(b[:format.FileHeaderBytes-4]))
		h, err := format.ParseFileHeader(b)
		if err != nil {
			return
		}
		again := make([]byte, format.FileHeaderBytes)
		if h.Put(again); !bytes.Equal(again, b) {
			t.Fatal("decodes to something else")
		}
	})
}

// FuzzFrame decodes an arbitrary header and payload with valid checksums, as every kind of payload.
func FuzzFrame(f *testing.F) {
	w := formattest.SmallSegment(f)
	for _, p := range w.Positions {
		f.Add(w.Bytes[p.Position : p.Position+format.FrameHeaderBytes+int64(p.Header.Bytes)])
	}
	for _, payload := range [][]byte{format.AppendLogStart(nil, 77), format.AppendControl(nil, format.ControlExpiry, 77),
		format.AppendControl(nil, format.ControlTrim, 77), format.AppendControl(nil, format.ControlEviction, 77),
		format.AppendCheckpoint(format.AppendCheckpoint(nil, &format.Checkpoint{Partition: 16}),
			&format.Checkpoint{Partition: 17, Durable: 4})} {
		b := make([]byte, format.FrameHeaderBytes)
		h := format.FrameHeader{Kind: format.FrameControl, Partition: 16, Index: 3,
			Bytes: uint32(len(payload)), PayloadCRC: proto.CRC(payload)}
		h.Put(b)
		f.Add(append(b, payload...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _ = format.ParseFrame(b)
		if len(b) < format.FrameHeaderBytes {
			return
		}
		b = bytes.Clone(b)
		payload := b[format.FrameHeaderBytes:]
		binary.BigEndian.PutUint32(b, format.FrameMagic)
		binary.BigEndian.PutUint32(b[52:], uint32(len(payload)))
		binary.BigEndian.PutUint32(b[12:], proto.CRC(payload))
		binary.BigEndian.PutUint32(b[8:], format.FrameHeaderCRC(b))
		h, got, err := format.ParseFrame(b)
		if err == nil && (!bytes.Equal(got, payload) ||
			h.Next() != h.BaseOffset+core.Offset(h.Span)) {
			t.Fatal("decodes to something else")
		}
		if err == nil {
			again := make([]byte, format.FrameHeaderBytes)
			if h.Put(again); !bytes.Equal(again, b[:format.FrameHeaderBytes]) {
				t.Fatal("decodes to something else")
			}
		}
		_ = format.CheckMark(&h, 1, format.FileHeaderBytes)
		if start, err := format.ParseLogStart(payload); err == nil &&
			!bytes.Equal(format.AppendControl(nil, format.ControlKindOf(payload), start), payload) {
			t.Fatal("a log start decodes to something else")
		}
		var entries []byte
		if format.ParseCheckpoints(payload,
			func(c *format.Checkpoint) {
				entries = format.AppendCheckpoint(entries,
					c)
			}) == nil && !bytes.Equal(entries, payload) {
			t.Fatal("checkpoints decode to something else")
		}
		_ = format.PayloadMaxTimestamp(payload)
		count := 0
		_ = format.EachBatch(payload, func(_ int, b proto.Batch) error {
			count += len(b)
			return nil
		})
		if count > len(payload) {
			t.Fatal("the batches are longer than the payload")
		}
	})
}

// FuzzGroup decodes an arbitrary journal group with valid checksums.
func FuzzGroup(f *testing.F) {
	w := formattest.NewJournalWriter(formattest.JournalHeader(2), 5)
	w.Group(4, 1)
	w.Group(5, 2)
	for _, p := range w.Positions {
		at := int(p.Position)
		f.Add(w.Bytes[at : at+format.GroupHeaderBytes+len(p.Body)])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _ = format.ParseGroup(b)
		if len(b) < format.GroupHeaderBytes {
			return
		}
		b = bytes.Clone(b)
		body := b[format.GroupHeaderBytes:]
		binary.BigEndian.PutUint32(b, format.GroupMagic)
		binary.BigEndian.PutUint32(b[32:], uint32(len(body)))
		binary.BigEndian.PutUint32(b[36:], proto.CRC(body))
		binary.BigEndian.PutUint32(b[60:], proto.CRC(b[:60]))
		if h, got, err := format.ParseGroup(b); err == nil {
			again := make([]byte, format.GroupHeaderBytes)
			if h.Put(again); !bytes.Equal(again, b[:format.GroupHeaderBytes]) ||
				!bytes.Equal(got, body) {
				t.Fatal("decodes to something else")
			}
		}
		at := 0
		_ = format.EachFrame(body, func(position int, h *format.FrameHeader, payload []byte,
			err error) error {
			if position < at || position+format.FrameHeaderBytes+len(payload) > len(body) {
				t.Fatalf("a frame at %d of %d bytes behind %d", position, len(body), at)
			}
			at = position + format.FrameHeaderBytes
			return nil
		})
	})
}

// FuzzNames checks that any file or directory name that parses is formatted back to the same name.
func FuzzNames(f *testing.F) {
	for _, name := range []string{format.SegmentName(12, 3) + format.LogExtension,
		format.SegmentName(0, 1) + ".log.new", format.LayoutDir(7), "layout--1",
		"00000000000000000012-+000000003.log", "", "../x", "a\x00"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if base, number, extension, ok := format.ParseSegmentName(name); ok &&
			format.SegmentName(base, number)+extension != name {
			t.Fatalf("%q is taken for %q", name, format.SegmentName(base, number)+extension)
		}
		if n, ok := inspect.ParseLayoutDir(name); ok && format.LayoutDir(n) != name {
			t.Fatalf("%q is taken for %q", name, format.LayoutDir(n))
		}
		_ = format.IsUnfinished(name)
		if id, err := core.ParseTopicID(name); err == nil && !strings.EqualFold(id.String(), name) {
			t.Fatalf("%q is taken for topic %s", name, id)
		}
	})
}
