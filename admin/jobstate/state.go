// Package jobstate copies the states of a queue group's jobs from one partition to another, for backups and
// mirrors (ADR 25). A copy that is incomplete or outdated repeats jobs, but never skips one.
package jobstate

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// rangeJobsMax is the most unfinished jobs that IMPORT_JOBS accepts in one range.
	rangeJobsMax = 1024
	// delaySlackMillis is how much two readings of the same retry time may differ.
	delaySlackMillis = 1000
)

// State is a queue group's progress in one partition.
type State struct {
	// Identity and Epoch stay the same for as long as no finished job can become unfinished.
	Identity uint64
	Epoch    int64
	Layout   proto.JobLayout
	Levels   []Level // by priority

	// Archived counts the dead jobs that Levels has as finished, because they have moved to the archive.
	Archived int64
}

// Level is the progress of one priority level. The offsets below Next are finished, except for those in Jobs.
type Level struct {
	Jobs []proto.JobRange
	Next int64
}

// Start returns the offset of the oldest job that is waiting or dead.
func (s *State) Start() int64 { return s.first(func(proto.JobRange) bool { return true }) }

// Committed returns the offset of the oldest job that is waiting.
func (s *State) Committed() int64 {
	return s.first(func(r proto.JobRange) bool { return r.State == proto.JobRangeStateWaiting })
}

func (s *State) first(matches func(proto.JobRange) bool) int64 {
	offset := int64(math.MaxInt64)
	for _, l := range s.Levels {
		offset = min(offset, l.Next)
		if i := slices.IndexFunc(l.Jobs, matches); i >= 0 {
			offset = min(offset, l.Jobs[i].BaseOffset)
		}
	}
	return offset
}

// Lists reports whether a level lists a waiting or dead job in the offsets [base, next).
func (s *State) Lists(base, next int64) bool {
	return slices.ContainsFunc(s.Levels, func(l Level) bool {
		rest := l.from(base)
		return len(rest) > 0 && rest[0].BaseOffset < next
	})
}

// IsDead reports whether a level has a job as dead. The job may have been archived since.
func (s *State) IsDead(offset int64) bool {
	return slices.ContainsFunc(s.Levels, func(l Level) bool { return l.rangeAt(offset).State == proto.JobRangeStateDead })
}

// Finish marks a job as finished, if a level lists it.
func (s *State) Finish(offset int64) {
	for i := range s.Levels {
		l := &s.Levels[i]
		rest := l.from(offset)
		if len(rest) == 0 || rest[0].BaseOffset > offset {
			continue
		}
		parts, at := []proto.JobRange{rest[0], rest[0]}, len(l.Jobs)-len(rest)
		parts[0].NextOffset, parts[1].BaseOffset = offset, offset+1
		parts = slices.DeleteFunc(parts, func(r proto.JobRange) bool { return r.BaseOffset == r.NextOffset })
		l.Jobs = slices.Replace(l.Jobs, at, at+1, parts...)
	}
}

// Accepts reports whether a group in this state can import another state without a reset.
func (s *State) Accepts(other *State) bool {
	return len(s.Levels) <= len(other.Levels) && slices.Equal(s.Layout.Levels, other.Layout.Levels[:len(s.Levels)])
}

// Has reports whether importing another state would change nothing.
func (s *State) Has(other *State) bool {
	return slices.Equal(s.Layout.Levels, other.Layout.Levels) && slices.Equal(s.Layout.Filters, other.Layout.Filters) &&
		len(s.changes(other)) == 0
}

// changes returns the ranges that bring s up to date. They are in offset order, so finished jobs make room
// before new ones need it.
func (s *State) changes(want *State) (changes []proto.JobRange) {
	for i, wanted := range want.Levels {
		stored := Level{Next: want.Layout.Levels[i]}
		if i < len(s.Levels) {
			stored = s.Levels[i]
		}
		for offset := int64(0); offset < wanted.Next; {
			r := wanted.rangeAt(offset)
			if r.Level, offset = uint8(i), r.NextOffset; !stored.has(&r) {
				changes = append(changes, r)
			}
		}
	}
	slices.SortStableFunc(changes, func(a, b proto.JobRange) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	return changes
}

// from returns the ranges that end after an offset.
func (l *Level) from(offset int64) []proto.JobRange {
	return l.Jobs[sort.Search(len(l.Jobs), func(i int) bool { return l.Jobs[i].NextOffset > offset }):]
}

// rangeAt returns a range of jobs with the same state that begins at an offset below Next.
func (l *Level) rangeAt(offset int64) proto.JobRange {
	r := proto.JobRange{State: proto.JobRangeStateFinished, NextOffset: l.Next}
	if rest := l.from(offset); len(rest) > 0 && rest[0].BaseOffset > offset {
		r.NextOffset = rest[0].BaseOffset
	} else if len(rest) > 0 {
		r = rest[0]
		r.NextOffset = min(r.NextOffset, offset+rangeJobsMax)
	}
	r.BaseOffset = offset
	return r
}

// has reports whether each job in a range is finished or has the range's state. Error texts aren't compared,
// because a broker drops those that it has no room for.
func (l *Level) has(want *proto.JobRange) bool {
	for _, r := range l.from(want.BaseOffset) {
		if r.BaseOffset >= want.NextOffset {
			break
		}
		if r.State != want.State || r.Attempts != want.Attempts ||
			max(r.UntilMs-want.UntilMs, want.UntilMs-r.UntilMs) > delaySlackMillis {
			return false
		}
	}
	return want.NextOffset <= l.Next
}
