package ledger

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/bench/payload"
)

// Ledger tracks the marks of one run. It is safe for concurrent use.
type Ledger struct {
	run        payload.Run
	records    uint64 // records per mark
	partitions uint32
	streams    []*Stream // by producer

	found      atomic.Uint64 // marks of this run, including duplicates
	corruption corruption
}

// Shape describes the size of a run.
type Shape struct {
	Run            payload.Run
	Producers      int
	Partitions     uint32
	RecordsPerMark int
	Unordered      bool // records may be read in any order
}

// New creates the ledger for a run.
func New(shape Shape) *Ledger {
	l := &Ledger{run: shape.Run, records: uint64(shape.RecordsPerMark),
		partitions: shape.Partitions}
	for range shape.Producers {
		l.streams = append(l.streams, &Stream{next: make([]uint64, shape.Partitions),
			unordered: shape.Unordered})
	}
	return l
}

// Stream returns a producer's part of the ledger.
func (l *Ledger) Stream(producer int) *Stream { return l.streams[producer] }

// Find records a mark that was read. It returns false for a mark from another run.
func (l *Ledger) Find(mark payload.Mark, at Position) bool {
	if mark.Run != l.run {
		return false
	}
	if int(mark.Producer) >= len(l.streams) || at.Partition >= l.partitions {
		l.RecordCorruption(at, fmt.Sprintf("producer %d was never started", mark.Producer))
		return true
	}
	l.found.Add(1)
	l.streams[mark.Producer].find(mark.Counter, at)
	return true
}

// RecordCorruption records a batch of this run that differs from what was sent.
func (l *Ledger) RecordCorruption(at Position, problem string) { l.corruption.add(at, problem) }

// Hole records offsets that are missing before a batch.
func (l *Ledger) Hole(at Position, offsets int64) { l.corruption.hole(at, offsets) }

// Again records a range of offsets that were read again.
func (l *Ledger) Again(at Position, offsets int64) { l.corruption.repeat(at, offsets) }

// Corruptions returns the first locations of corrupt or missing data.
func (l *Ledger) Corruptions() []string { return l.corruption.list() }

// Found is the number of marks read so far.
func (l *Ledger) Found() uint64 { return l.found.Load() }

// Missing is the number of marks that are acknowledged and have not been found yet.
func (l *Ledger) Missing() uint64 {
	var n uint64
	for _, s := range l.streams {
		s.mu.Lock()
		n += s.missing
		s.mu.Unlock()
	}
	return n
}

// Acked is the number of records acknowledged.
func (l *Ledger) Acked() uint64 {
	var n uint64
	for _, s := range l.streams {
		s.mu.Lock()
		n += s.ackedCount
		s.mu.Unlock()
	}
	return n * l.records
}

// Verdict is the result of verifying the log. Counts are in records unless noted. The zero value is
// a clean log.
type Verdict struct {
	Lost       uint64 `json:"lost"`
	Duplicated uint64 `json:"duplicated"`
	Reordered  uint64 `json:"reordered"`
	// producers that have records at different offsets than were acknowledged
	Misplaced uint64 `json:"misplaced"`
	Unknown   uint64 `json:"unknown"`
	Corrupt   uint64 `json:"damaged"` // batches that differ from what was sent
	Holes     uint64 `json:"holes"`   // offsets without a record
}

// Verdict returns the final result. Marks that have not been found count as lost.
func (l *Ledger) Verdict() Verdict {
	v := l.corruption.verdict()
	for _, s := range l.streams {
		s.mu.Lock()
		v.Lost += s.missing * l.records
		v.Duplicated += s.duplicated * l.records
		v.Reordered += s.reordered * l.records
		v.Unknown += s.unknown * l.records
		if s.misplaced() {
			v.Misplaced++
		}
		s.mu.Unlock()
	}
	return v
}

// Clean reports whether nothing is wrong.
func (v Verdict) Clean() bool { return v == Verdict{} }

// String summarizes the verdict in one line.
func (v Verdict) String() string {
	if v.Clean() {
		return "0 lost, 0 duplicated, 0 reordered"
	}
	parts := []string{fmt.Sprintf("%d lost, %d duplicated, %d reordered", v.Lost, v.Duplicated,
		v.Reordered)}
	for _, more := range []struct {
		n    uint64
		what string
	}{
		{v.Misplaced, "producers with misplaced records"},
		{v.Unknown, "that were never sent"},
		{v.Corrupt, "batches damaged"},
		{v.Holes, "offsets without a record"},
	} {
		if more.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", more.n, more.what))
		}
	}
	return strings.Join(parts, ", ")
}
