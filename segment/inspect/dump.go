package inspect

import (
	"errors"
	"fmt"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Dump reports the full contents of one file in a data directory: a segment, index, state, journal,
// held/ or meta/ file. It is read-only, needs only that file, and continues past corruption. It
// returns read errors; corruption goes in the report.
func Dump(files core.FS, name string, r *Report) error {
	f, size, err := format.OpenSized(files, name)
	if err != nil {
		return err
	}
	defer f.Close()
	head := make([]byte, min(size, format.FileHeaderBytes))
	if _, err := f.ReadAt(head, 0); err != nil && int64(len(head)) < size {
		return err
	}
	h, err := format.ParseFileHeader(head)
	kind := h.Kind
	if err != nil {
		r.addCorruption(CorruptionLine{File: name, End: min(size, format.FileHeaderBytes), What: err.Error()})
		kind = kindOfName(name)
	} else {
		r.add(newFileLine(name, size, &h))
	}
	switch kind {
	case format.FileSegment:
		dumpSegment(f, size, name, err != nil, r)
	case format.FileJournal:
		if err == nil {
			dumpJournal(f, size, name, r)
		}
	case format.FileIndex, format.FileState, format.FileMeta:
		b, err := format.ReadFile(files, name, format.StateFileBytesMax+format.IndexFileBytesMax)
		if err != nil {
			return err
		}
		dumpWhole(b, kind, name, r)
	case format.FileQuarantinedFrames:
		b, err := format.ReadFile(files, name, quarantinedWholeBytesMax)
		if err != nil {
			return err
		}
		dumpQuarantined(b, name, r)
	default:
		r.corruptf(name, "cannot determine the file type from its header or its name")
	}
	return r.Flush()
}

func dumpQuarantined(b []byte, name string, r *Report) {
	body, err := quarantinedFrames(b)
	if err != nil {
		r.corruptf(name, "%v", err)
		return
	}
	err = format.EachFrame(body, func(position int, h *format.FrameHeader, payload []byte,
		err error) error {
		line := newFrameLine(name, int64(format.FileHeaderBytes+position), h, payload)
		if err != nil {
			line.Detail = err.Error()
		}
		r.add(line)
		return nil
	})
	if err != nil {
		r.corruptf(name, "%v", err)
	}
}

func kindOfName(name string) format.FileKind {
	switch path.Ext(name) {
	case format.LogExtension:
		return format.FileSegment
	case format.IndexExtension:
		return format.FileIndex
	case format.StateExtension:
		return format.FileState
	case ".jnl":
		return format.FileJournal
	case format.QuarantinedExtension:
		return format.FileQuarantinedFrames
	}
	return 0
}

func dumpSegment(f core.File, size int64, name string, headless bool, r *Report) {
	var s format.Scanner
	if headless {
		// A write mark supplies the partition and salt when the header is lost.
		if !s.Salvage(f, size) {
			r.corruptf(name,
				"cannot read the segment: its header is lost, and the first write (at position %d) does not identify the partition either",
				format.FileHeaderBytes)
			return
		}
		r.warn(name,
			"the header is lost; using partition id %d from the segment's first write",
			s.Header.Partition)
	} else if err := s.Open(f, size, nil); err != nil {
		r.corruptf(name, "%v", err)
		return
	}
	shown := 0
	s.Skip = format.EverySector()
	err := s.Scan(func(h *format.FrameHeader, payload []byte) error {
		for ; shown < len(s.Holes); shown++ {
			r.addCorruption(holeLine(name, s.Holes[shown], s.Header.Partition, false))
		}
		r.add(newFrameLine(name, s.Position, h, payload))
		return nil
	})
	for ; shown < len(s.Holes); shown++ {
		r.addCorruption(holeLine(name, s.Holes[shown], s.Header.Partition, false))
	}
	switch {
	case err != nil:
		r.corruptf(name, "%v", err)
	case s.Torn:
		// Frames that a mark in this same file records as durable are not a torn tail.
		torn := s.Durable < s.Tail.IndexFirst && !errors.Is(s.Tail.Cause, format.ErrUnreadable)
		r.addCorruption(holeLine(name, s.Tail, s.Header.Partition, torn))
	}
}

func dumpJournal(f core.File, size int64, name string, r *Report) {
	var s JournalScanner
	if err := s.Open(f, size, nil); err != nil {
		r.corruptf(name, "%v", err)
		return
	}
	shown := 0
	// Track each partition's newest frame. If a hole comes before the partition's next frame, any
	// frames missing between the two were lost in that hole.
	type point struct {
		index  core.Index
		next   core.Offset
		behind int // number of holes reported before it
	}
	last := map[core.PartitionID]point{}
	holes := func() {
		for ; shown < len(s.Holes); shown++ {
			r.addCorruption(journalHoleLine(name, s.Holes[shown]))
		}
	}
	follows := func(h *format.FrameHeader) {
		if !format.FrameIndexed(h.Kind) {
			return
		}
		if l, ok := last[h.Partition]; ok && l.behind < shown && h.Index > l.index+1 &&
			h.BaseOffset > l.next {
			r.addCorruption(CorruptionLine{File: name,
				What:       "log entries are missing, or were written directly to a segment",
				Partition:  h.Partition,
				IndexFirst: l.index + 1, IndexNext: h.Index, OffsetFirst: new(l.next), OffsetNext: new(h.BaseOffset)})
		}
		last[h.Partition] = point{h.Index, h.Next(), shown}
	}
	for s.Next() {
		holes()
		r.add(newGroupLine(name, s.Position, &s.Group))
		start := s.Position + format.GroupHeaderBytes
		if err := format.EachFrame(s.Body,
			func(position int, h *format.FrameHeader, payload []byte, err error) error {
				line := newFrameLine(name, start+int64(position), h, payload)
				if err != nil {
					line.Detail = err.Error()
				} else {
					follows(h)
				}
				r.add(line)
				if errors.Is(err, format.ErrFramePayload) {
					at := start + int64(position)
					r.addCorruption(CorruptionLine{File: name, Start: at,
						End: at + format.FrameHeaderBytes + int64(h.Bytes), What: err.Error(),
						Partition:  h.Partition,
						IndexFirst: h.Index, IndexNext: h.Index + 1})
				}
				return nil
			}); err != nil {
			r.addCorruption(CorruptionLine{File: name, Start: s.Position, End: s.End, What: err.Error()})
		}
	}
	holes()
	if s.Err() != nil {
		r.corruptf(name, "%v", s.Err())
	} else if s.Torn {
		r.addCorruption(journalTail(name, size, &s))
	}
}

func journalHoleLine(name string, h JournalHole) CorruptionLine {
	what := fmt.Sprintf("journal writes [%d, %d) are missing, but a later write shows that they were fsynced: %v",
		h.First, h.Next, h.Cause)
	return CorruptionLine{File: name, Start: h.Start, End: h.End, What: what}
}

// journalTail builds the report line for a journal file's torn end.
func journalTail(name string, size int64, s *JournalScanner) CorruptionLine {
	what := fmt.Sprintf("journal write %d is incomplete: %v", s.Expected, s.TornCause)
	if s.Beyond > 0 {
		what += fmt.Sprintf("; %d complete journal writes follow it, none of them fsynced", s.Beyond)
	}
	return CorruptionLine{File: name, Start: s.End, End: size,
		Torn: !errors.Is(s.TornCause, format.ErrUnreadable), What: what}
}

// dumpWhole reports the files that are read as a whole.
func dumpWhole(b []byte, kind format.FileKind, name string, r *Report) {
	switch kind {
	case format.FileIndex:
		_, x, err := format.ParseIndexFile(b)
		if err != nil {
			r.corruptf(name, "%v; the next startup rebuilds it from its segment", err)
			return
		}
		for i := range x.Entries {
			e := &x.Entries[i]
			r.add(&EntryLine{"entry", name, e.Offset, e.Index, e.Term, e.Position,
				timestampOrNull(e.MaxTimestamp)})
		}
		r.add(&IndexLine{"index", name, len(x.Entries), x.End, x.NextOffset, x.LastIndex,
			timestampOrNull(x.MaxTimestamp),
			x.MaxTimestampOffset, wallClock(x.AppendTimeLast), x.StateFrameBytes, newMarkersLine(&x.Markers)})
	case format.FileState:
		_, s, err := format.ParseStateFile(b)
		if err != nil {
			r.corruptf(name, "%v; the broker uses the previous state file and the log instead", err)
			return
		}
		line := &StateLine{Line: "state", File: name, Index: s.Index, Term: s.Term,
			Generation: s.Generation, Segment: uint32(s.Segment),
			Position: s.Position, NextOffset: s.NextOffset, LogStart: s.LogStart,
			OwnerBytes: len(s.Owner), Epochs: []EpochLine{}}
		for _, e := range s.Epochs.Starts {
			line.Epochs = append(line.Epochs, EpochLine{e.Term, e.Index, e.Offset})
		}
		r.add(line)
	case format.FileMeta:
		if err := format.CheckMetaFile(b); err != nil {
			r.corruptf(name, "%v", err)
		}
	}
}

func timestampOrNull(t int64) *int64 {
	if t == format.TimestampNone {
		return nil
	}
	return &t
}

// newFrameLine describes a frame and the batches in it.
func newFrameLine(name string, position int64, h *format.FrameHeader, payload []byte) *FrameLine {
	l := &FrameLine{Line: "frame", File: name, Position: position, Kind: h.Kind.String(),
		Partition: h.Partition, Index: h.Index,
		Term: h.Term, Generation: h.Generation, BaseOffset: h.BaseOffset, NextOffset: h.Next(),
		Bytes: h.Bytes}
	if h.Kind != format.FrameWriteMark {
		l.AppendTime = wallClock(h.AppendTime)
	}
	switch h.Kind {
	case format.FrameWriteMark:
		l.Detail = fmt.Sprintf("durable up to index %d", h.Index)
	case format.FrameGeneration:
		l.Detail = fmt.Sprintf("generation %d begins at index %d", h.Generation, h.Index)
	case format.FrameControl:
		if start, err := format.ParseLogStart(payload); err == nil {
			if l.Detail = fmt.Sprintf("log start %d", start); format.ControlKindOf(payload).IsRetention() {
				l.Detail += ", set by retention"
			}
		} else {
			l.Detail = err.Error()
		}
	case format.FrameMarker:
		l.Detail = describeMarker(payload)
	case format.FrameManifest:
		l.Detail = describeManifest(payload)
	case format.FrameCheckpoint:
		n := 0
		if err := format.ParseCheckpoints(payload, func(*format.Checkpoint) { n++ }); err != nil {
			l.Detail = err.Error()
		} else {
			l.Detail = fmt.Sprintf("%d entries", n)
		}
	case format.FrameData:
		if h.Bytes == 0 {
			l.Detail = "all records compacted away"
		}
		if err := format.EachBatch(payload, func(_ int, b proto.Batch) error {
			l.Batches = append(l.Batches, newBatchLine(b))
			return nil
		}); err != nil {
			l.Detail = err.Error()
		}
	}
	return l
}

func newBatchLine(b proto.Batch) BatchLine {
	l := BatchLine{BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(), Epoch: b.LeaderEpoch(),
		Records: b.Count(), Codec: b.Codec().String(),
		Bytes: len(b), AppendTime: b.TimestampType() == proto.TimestampAppend,
		BaseTimestamp: b.BaseTimestamp(), MaxTimestamp: b.MaxTimestamp(),
		ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(),
		BaseSequence: b.BaseSequence()}
	if err := b.ValidateCRC(); err != nil {
		l.Problem = err.Error()
	}
	return l
}
