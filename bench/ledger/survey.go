package ledger

import (
	"fmt"
	"sync"

	"github.com/pulsemq/pulsemq/bench/payload"
)

// surveyCounterMax limits the counters that a survey tracks, and so its memory. No run sends this
// many batches.
const surveyCounterMax = 1 << 34

// Survey verifies a log with unknown contents. It detects duplicates, reordering and missing
// offsets, but cannot know what else should be there.
type Survey struct {
	Unordered bool // records may be read in any order

	mu      sync.Mutex
	streams map[surveyKey]*surveyStream

	duplicated, reordered uint64 // records
	corruption            corruption
}

type surveyKey struct {
	run      payload.Run
	producer uint32
}

type surveyStream struct {
	seen bits
	next map[uint32]uint64 // by partition: one more than the highest counter found there
}

// NewSurvey returns an empty survey.
func NewSurvey() *Survey { return &Survey{streams: make(map[surveyKey]*surveyStream)} }

// Find records a mark from any run.
func (v *Survey) Find(mark payload.Mark, at Position) bool {
	if mark.Counter > surveyCounterMax {
		v.RecordCorruption(at, fmt.Sprintf("the record's counter (%d) is too large to come from a benchmark run", mark.Counter))
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	key := surveyKey{mark.Run, mark.Producer}
	s := v.streams[key]
	if s == nil {
		s = &surveyStream{next: make(map[uint32]uint64)}
		v.streams[key] = s
	}
	if !s.seen.add(mark.Counter) {
		v.duplicated += uint64(mark.Records)
		return true
	}
	if mark.Counter < s.next[at.Partition] && !v.Unordered {
		v.reordered += uint64(mark.Records)
	} else {
		s.next[at.Partition] = max(s.next[at.Partition], mark.Counter+1)
	}
	return true
}

// RecordCorruption records a corrupt batch.
func (v *Survey) RecordCorruption(at Position, problem string) { v.corruption.add(at, problem) }

// Hole records offsets that are missing before a batch.
func (v *Survey) Hole(at Position, offsets int64) { v.corruption.hole(at, offsets) }

// Again records a range of offsets that were read again.
func (v *Survey) Again(at Position, offsets int64) { v.corruption.repeat(at, offsets) }

// Corruptions returns the first locations of corrupt or missing data.
func (v *Survey) Corruptions() []string { return v.corruption.list() }

// Verdict returns the result. An offset without a record counts as a lost record.
func (v *Survey) Verdict() Verdict {
	v.mu.Lock()
	defer v.mu.Unlock()
	verdict := v.corruption.verdict()
	verdict.Lost, verdict.Reordered = verdict.Holes, v.reordered
	verdict.Duplicated += v.duplicated
	return verdict
}
