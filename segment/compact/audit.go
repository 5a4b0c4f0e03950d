package compact

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// ErrUnaccounted reports outputs that don't account for everything in their inputs.
var ErrUnaccounted = errors.New("compaction: the output does not match its inputs")

// audit compares a pass's outputs with their inputs before anything is swapped in. It reads both from the disk
// again, and uses neither the pass's key table nor the code that chose and wrote the outputs' contents. Every
// offset must be covered, and every entry or record that is missing needs a reason.
type audit struct {
	pass    *Pass
	aborted aborted.Filter
	clean   core.Offset // the clean point before the pass
	expired core.Offset // tombstones and aborts below it have been kept long enough

	replacements replacements
	// tombstonesNext is the offset after the last tombstone that was dropped as expired, or 0.
	tombstonesNext core.Offset
	input, output  format.Scanner

	// The records that the output has kept of the current batch, and their checksums in the output and in the input.
	kept            deltaSet
	found, expected recordSum
}

// audit checks the outputs of a pass that began with the given history.
func (c *Pass) audit(history format.CleanPoints) error {
	a := &audit{pass: c, clean: history.Next(), replacements: replacements{keys: newKeyTable(c.MapBytes)}}
	defer a.input.Release()
	defer a.output.Release()
	if !c.TrimOnly {
		a.aborted = aborted.Filter{&c.outcomes.aborted}
		if len(c.Skipped) == 0 {
			a.expired = history.Droppable(c.Clock.Now(), c.TombstoneRetention)
		}
	}
	for rest, outputs := c.Segments, c.Outputs; len(rest) > 0; {
		n, err := 1, error(nil)
		if len(outputs) > 0 && outputs[0].Header.BaseIndex == rest[0].Header.BaseIndex && !rest[0].empty() {
			for n < len(rest) && rest[n].Header.BaseIndex < outputs[0].Header.ReplacesNext {
				n++
			}
			err, outputs = a.compare(rest[:n], outputs[0]), outputs[1:]
		} else {
			err = a.findReplacements(&rest[0])
		}
		if err != nil {
			return err
		}
		if rest = rest[n:]; len(rest) == 0 && len(outputs) > 0 {
			return fmt.Errorf("%w: %s begins at no input", ErrUnaccounted, outputs[0].Path())
		}
	}
	if n := a.replacements.awaited; n > 0 {
		return fmt.Errorf("%w: it lacks the newest record of %d keys", ErrUnaccounted, n)
	}
	a.replacements = replacements{}
	return a.checkTombstones()
}

// compare checks an output against the segments in its range.
func (a *audit) compare(inputs []Segment, o *Output) error {
	last := &inputs[len(inputs)-1]
	if len(o.Replaces) != len(inputs) || o.Header.BaseOffset != inputs[0].Header.BaseOffset ||
		o.End.NextOffset != last.End.NextOffset || o.Header.ReplacesNext != last.End.Index+1 {
		return fmt.Errorf("%w: %s has another range than its inputs", ErrUnaccounted, o.Path())
	}
	out, err := a.open(&a.output, o.Path()+format.TempSuffix, &Segment{Header: o.Header, End: o.End})
	if err != nil {
		return err
	}
	defer out.file.Close()
	if err := out.advance(); err != nil {
		return err
	}
	for i := range inputs {
		if err := a.eachEntry(&inputs[i], func(h *format.FrameHeader, payload []byte) error {
			if out.entry == nil || out.entry.Index < h.Index {
				return unaccountedEntry(h, "has no counterpart")
			}
			if err := a.compareEntry(h, payload, out.entry, out.scanner.Payload); err != nil || out.entry.Index > h.Index {
				return err
			}
			return out.advance()
		}); err != nil {
			return err
		}
	}
	return nil
}

// compareEntry checks an input's entry against the output's first entry with the same index or a higher one.
func (a *audit) compareEntry(in *format.FrameHeader, payload []byte, out *format.FrameHeader, kept []byte) error {
	if out.Index > in.Index || out.Kind == format.FrameData && len(kept) == 0 {
		if in.Kind == format.FrameData {
			return a.compareBatches(payload, nil)
		}
		if !a.mayDropEntry(in, payload) {
			return unaccountedEntry(in, "is missing")
		}
		return nil
	}
	if out.Kind != in.Kind || out.Term != in.Term || out.BaseOffset != in.BaseOffset || out.Span != in.Span ||
		in.Kind != format.FrameData && !bytes.Equal(payload, kept) {
		return unaccountedEntry(in, "has changed")
	}
	if in.Kind == format.FrameData {
		return a.compareBatches(payload, kept)
	}
	return nil
}

// mayDropEntry reports whether nothing needs an entry that has no records.
func (a *audit) mayDropEntry(h *format.FrameHeader, payload []byte) bool {
	if a.pass.TrimOnly {
		return false
	}
	if h.Kind != format.FrameMarker {
		return h.Kind == format.FrameState || h.Kind == format.FrameControl || h.Kind == format.FrameManifest
	}
	_, ranges, err := format.ParseMarkerOutcome(payload)
	for ; len(ranges) > 0; ranges = ranges[format.AbortedRangeBytes:] {
		if format.ParseAbortedRange(ranges).Next > a.expired {
			return false
		}
	}
	return err == nil
}

func unaccountedEntry(h *format.FrameHeader, problem string) error {
	return fmt.Errorf("%w: log entry %d at offset %d %s", ErrUnaccounted, h.Index, h.BaseOffset, problem)
}
