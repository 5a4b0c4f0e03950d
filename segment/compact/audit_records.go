package compact

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// replacements tracks the keys that have lost a record, until a newer record of the key turns up. Those keys were
// all in the pass's table, so they fit in its memory.
type replacements struct {
	keys    *keyTable // has twice the offset of a key's last record, plus one if that record needs a replacement
	awaited int       // the keys that need one
}

// note records the next record of a key, in log order.
func (p *replacements) note(r *proto.Record, needsReplacement bool) {
	if r.Key == nil || p.awaited == 0 && !needsReplacement {
		return
	}
	key, value := hashKey(r.Key), core.Offset(2*r.Offset)
	previous, known := p.keys.newest(key)
	if known && previous >= value { // a batch may be read twice
		return
	}
	if known && previous%2 == 1 {
		p.awaited--
	}
	if needsReplacement {
		p.awaited, value = p.awaited+1, value+1
	}
	if known || needsReplacement {
		p.keys.add(key, value, true)
	}
}

// findReplacements reads a segment that stays as it is, if its records may replace dropped ones.
func (a *audit) findReplacements(s *Segment) error {
	if a.replacements.awaited == 0 || s.End.NextOffset <= a.clean || slices.Contains(a.pass.Skipped, s.Header.Segment) {
		return nil
	}
	return a.eachBatch(s, a.noteKept)
}

// eachBatch calls each for the batches of an input that are not aborted.
func (a *audit) eachBatch(s *Segment, each func(proto.Batch) error) error {
	return a.eachEntry(s, func(h *format.FrameHeader, payload []byte) error {
		if h.Kind != format.FrameData {
			return nil
		}
		return format.EachBatch(payload, func(_ int, b proto.Batch) error {
			if a.aborted.Hides(b) {
				return nil
			}
			return each(b)
		})
	})
}

// noteKept notes the records of an unchanged batch. Only those above the clean point can have replaced others.
func (a *audit) noteKept(b proto.Batch) error {
	if a.replacements.awaited == 0 || core.Offset(b.NextOffset()) <= a.clean {
		return nil
	}
	return a.pass.eachRecord(b, func(r *proto.Record) bool {
		a.replacements.note(r, false)
		return true
	})
}

// compareBatches checks the batches of an input's entry against those that the output has kept.
func (a *audit) compareBatches(payload, kept []byte) error {
	err := format.EachBatch(payload, func(_ int, in proto.Batch) error {
		var out proto.Batch
		if b, rest, err := proto.NextBatch(kept); err == nil && b.BaseOffset() == in.BaseOffset() {
			out, kept = b, rest
		}
		switch {
		case a.aborted.Hides(in):
			return nil
		case bytes.Equal(in, out):
			return a.noteKept(in)
		}
		return a.compareRecords(in, out)
	})
	if err == nil && len(kept) > 0 {
		return fmt.Errorf("%w: it has a batch that they don't have", ErrUnaccounted)
	}
	return err
}

// compareRecords checks a batch against what is left of it, which may be nil.
func (a *audit) compareRecords(in, out proto.Batch) error {
	a.kept = a.kept[:0]
	a.found.reset()
	a.expected.reset()
	streamed := a.pass.streamed
	if out != nil {
		if out.ValidateCRC() != nil || out.NextOffset() != in.NextOffset() {
			return unaccountedOffset(in.BaseOffset(), "is in a corrupt batch")
		}
		if err := a.allRecords(out, func(r *proto.Record) error {
			a.kept.add(r.Offset - in.BaseOffset())
			a.found.add(r)
			return nil
		}); err != nil {
			return err
		}
	}
	err := a.allRecords(in, func(r *proto.Record) error {
		if !a.kept.has(r.Offset - in.BaseOffset()) {
			return a.noteDropped(r)
		}
		a.replacements.note(r, false)
		a.expected.add(r)
		return nil
	})
	hasContents := a.pass.streamed == streamed
	if err == nil && (a.found.identity != a.expected.identity || hasContents && a.found.contents != a.expected.contents) {
		return unaccountedOffset(in.BaseOffset(), "is in a batch whose records have changed")
	}
	return err
}

// noteDropped finds the reason why the output lacks a record.
func (a *audit) noteDropped(r *proto.Record) error {
	switch offset := core.Offset(r.Offset); {
	case offset < a.pass.LogStart:
		a.replacements.note(r, false)
	case r.Key == nil || a.pass.TrimOnly:
		return unaccountedOffset(r.Offset, "is missing")
	case r.Value == nil && offset < a.expired:
		a.replacements.note(r, false)
		a.tombstonesNext = offset + 1
	default:
		a.replacements.note(r, true)
	}
	return nil
}

// allRecords calls each once for every record of a batch, and fails if any can't be decoded.
func (a *audit) allRecords(b proto.Batch, each func(*proto.Record) error) (err error) {
	count, next := 0, b.BaseOffset()
	readErr := a.pass.eachRecord(b, func(r *proto.Record) bool {
		if next <= r.Offset && r.Offset < b.NextOffset() { // a stream starts over if its buffer is too small
			count, next, err = count+1, r.Offset+1, each(r)
		}
		return err == nil
	})
	switch {
	case err != nil:
		return err
	case readErr != nil:
		return readErr
	case count != int(b.Count()):
		return unaccountedOffset(next, "cannot be decoded")
	}
	return nil
}

func unaccountedOffset(offset int64, problem string) error {
	return fmt.Errorf("%w: offset %d %s", ErrUnaccounted, offset, problem)
}

// checkTombstones returns errNotClean if an older record has the key of an expired tombstone. It checks as many
// tombstones at a time as fit in memory.
func (a *audit) checkTombstones() error {
	for first := a.pass.LogStart; first < a.tombstonesNext; {
		tombstones, next := newKeyTable(a.pass.MapBytes), a.tombstonesNext
		if err := a.eachKeyedRecord(first, next, func(r *proto.Record) bool {
			if r.Value != nil || tombstones.add(hashKey(r.Key), core.Offset(r.Offset), false) {
				return true
			}
			next = core.Offset(r.Offset)
			return false
		}); err != nil && !errors.Is(err, errStopWalk) {
			return err
		}
		if err := a.eachKeyedRecord(a.pass.LogStart, next, func(r *proto.Record) bool {
			tombstone, ok := tombstones.newest(hashKey(r.Key))
			return !ok || core.Offset(r.Offset) >= tombstone
		}); errors.Is(err, errStopWalk) {
			return errNotClean
		} else if err != nil {
			return err
		}
		first = next
	}
	return nil
}

// eachKeyedRecord calls each for the inputs' records in [first, next) that have a key. It returns errStopWalk as soon
// as each returns false.
func (a *audit) eachKeyedRecord(first, next core.Offset, each func(*proto.Record) bool) error {
	for i := range a.pass.Segments {
		s := &a.pass.Segments[i]
		if s.End.NextOffset <= first || s.Header.BaseOffset >= next {
			continue
		}
		if err := a.eachBatch(s, func(b proto.Batch) error {
			if core.Offset(b.NextOffset()) <= first || core.Offset(b.BaseOffset()) >= next {
				return nil
			}
			return a.pass.eachRecord(b, func(r *proto.Record) bool {
				return r.Key == nil || core.Offset(r.Offset) < first || core.Offset(r.Offset) >= next || each(r)
			})
		}); err != nil {
			return err
		}
	}
	return nil
}
