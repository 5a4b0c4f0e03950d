package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Log messages that describe how corruption was found.
const (
	damageOfLog     = "a log is damaged below its durable point"
	damageOfSegment = "a sealed segment is damaged"
	damageOfRead    = "a read met damage"
	damageOfGap     = "stored records are missing"
	damageOfHeader  = "a segment's header was corrupt; rewriting it"
	damageOfIndex   = "an index file is damaged and is made again from its segment"
	damageOfState   = "a state file is damaged; an older one and the log stand in for it"
)

// minorDamagesMax limits how many corruptions without record loss a log remembers in order to
// report each only once. Beyond that, the oldest are reported again.
const minorDamagesMax = 64

// Damaged returns the ranges below the durable point that recovery, a read or the scrubber found
// missing, in ascending order and without overlap. The caller must not modify the result.
func (l *Log) Damaged() []DamageRange { return l.damaged }

// HasSeenDamage reports whether any log has had a damaged range since startup.
func (s *Store) HasSeenDamage() bool { return s.logs.sawDamage }

// noteDamage records a corrupt range and logs it once, with how as the message. A known range is
// ignored, and overlapping ranges are merged. It reports whether the range is entirely new.
func (s *environment) noteDamage(l *Log, d DamageRange, how string) (news bool) {
	first := -1
	for i := 0; i < len(l.damaged); i++ {
		known := &l.damaged[i]
		if known.Start <= d.Start && known.Next >= d.Next &&
			(d.Start < d.Next || known.IndexFirst <= d.IndexFirst &&
				known.IndexNext >= d.IndexNext) {
			return false
		}
		if known.Start < d.Next && d.Start < known.Next {
			d.Start, d.Next = min(d.Start, known.Start), max(d.Next, known.Next)
			switch {
			case d.IndexNext == 0:
				d.IndexFirst, d.IndexNext = known.IndexFirst, known.IndexNext
			case known.IndexNext != 0:
				d.IndexFirst, d.IndexNext = min(d.IndexFirst, known.IndexFirst),
					max(d.IndexNext, known.IndexNext)
			}
			l.damaged = slices.Delete(l.damaged, i, i+1)
			first = i
			i--
		}
	}
	d.Found, s.sawDamage = s.wall, true
	at, _ := slices.BinarySearchFunc(l.damaged, d.Start,
		func(k DamageRange, start core.Offset) int {
			return int(min(max(k.Start-start, -1), 1))
		})
	l.damaged = slices.Insert(l.damaged, at, d)
	if first < 0 {
		s.stats.Damages++
	}
	s.log.Error(how, append(l.attributes(), "offsets", fmt.Sprintf("[%d, %d)", d.Start, d.Next),
		"file", d.File, "error", d.Cause)...)
	return first < 0
}

// noteHoles records the holes that a segment scan found. It returns how many were new, and how many
// of those lost records.
func (s *environment) noteHoles(l *Log, file string, holes []format.Hole, how string) (news,
	records int) {
	for i := range holes {
		h := &holes[i]
		if h.OffsetFirst >= h.OffsetNext {
			if s.noteMinorDamage(l, file, h.Start, h.Cause, how) {
				news++
			}
			continue
		}
		if s.noteDamage(l, DamageRange{
			Start: h.OffsetFirst, Next: h.OffsetNext, IndexFirst: h.IndexFirst,
			IndexNext: h.IndexNext, File: file, Cause: h.Cause,
		}, how) {
			news++
			records++
		}
	}
	return news, records
}

// forgetUnreadable drops the read errors recorded for indexes [first, next) of a file, after that
// range was read successfully.
func (l *Log) forgetUnreadable(file string, first, next core.Index) {
	l.damaged = slices.DeleteFunc(l.damaged, func(d DamageRange) bool {
		return d.File == file && d.IndexFirst >= first && d.IndexNext <= next && d.IndexNext > 0 &&
			errors.Is(d.Cause, format.ErrUnreadable)
	})
}

// noteMinorDamage logs corruption that lost no records, once.
func (s *environment) noteMinorDamage(l *Log, file string, start int64, cause error,
	how string) (news bool) {
	b := minorDamage{file, start}
	if slices.Contains(l.minorDamages, b) {
		return false
	}
	if len(l.minorDamages) == minorDamagesMax {
		l.minorDamages = slices.Delete(l.minorDamages, 0, 1)
	}
	l.minorDamages = append(l.minorDamages, b)
	s.log.Error(how, append(l.attributes(), "offsets", "none", "file", file, "position", start,
		"error", cause)...)
	return true
}

// forgetMinorDamage clears the corruption recorded for a file that was rewritten.
func (l *Log) forgetMinorDamage(file string) {
	l.minorDamages = slices.DeleteFunc(l.minorDamages, func(b minorDamage) bool {
		return b.file == file
	})
}

// forgetDamage drops the corrupt ranges below the log start, which can no longer be read.
func (l *Log) forgetDamage() {
	l.damaged = slices.DeleteFunc(l.damaged, func(d DamageRange) bool { return d.Next <= l.start })
}

// attributes returns the slog attributes that identify the log.
func (l *Log) attributes() []any {
	if l.id.Name != "" {
		return []any{"topic", l.id.Name, "partition", l.id.Number, "topic_id", l.id.Topic.String(),
			"partition_id", l.id.Partition}
	}
	return []any{"partition", l.id.Number, "topic_id", l.id.Topic.String(), "partition_id",
		l.id.Partition}
}

// missing records offsets that no frame contains. Frames are contiguous even after compaction, so a
// gap is corruption that an earlier recovery skipped. A recovery that starts after the gap does not
// find it again.
func (s *environment) missing(l *Log, start, next core.Offset, cause error) error {
	next = max(next, start+1)
	s.noteDamage(l, DamageRange{Start: start, Next: next, Cause: cause}, damageOfGap)
	return &CorruptError{Start: start, Next: next, Cause: cause}
}
