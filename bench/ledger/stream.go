package ledger

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sys/cpu"
)

// Position is the position of a mark's first record.
type Position struct {
	Partition  uint32
	BaseOffset int64
}

// Stream is everything about one producer's marks. Its counters are marks, not records.
//
// Invariant: missing is the number of marks in acked and not in seen.
type Stream struct {
	sent atomic.Uint64    // counters assigned
	_    cpu.CacheLinePad // sends and acks are counted on different cores

	mu    sync.Mutex
	acked bits
	seen  bits
	next  []uint64 // by partition: one more than the highest counter found there

	unordered bool // marks may be read in any order

	ackedCount uint64
	seenCount  uint64 // distinct marks found
	missing    uint64
	duplicated uint64
	reordered  uint64
	unknown    uint64

	// Summing a hash of each mark and its position shows whether all marks were found where they
	// were acknowledged, without storing every position.
	ackedPositions uint64
	seenPositions  uint64
	placed         bool // some acknowledgments had a position
	unplaced       bool // some marks have no known position
}

// Send returns the next counter.
func (s *Stream) Send() uint64 { return s.sent.Add(1) - 1 }

// Ack records that a mark was acknowledged.
func (s *Stream) Ack(counter uint64, at Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.placed = true
	s.ackedPositions += positionHash(counter, at)
	s.expect(counter)
}

// Expect records that a mark must be in the log at an unknown position, because it was sent without
// requesting an acknowledgment.
func (s *Stream) Expect(counter uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unplaced = true
	s.expect(counter)
}

func (s *Stream) expect(counter uint64) {
	if s.acked.add(counter) {
		s.ackedCount++
		if !s.seen.has(counter) {
			s.missing++
		}
	}
}

// Reject undoes an Expect.
func (s *Stream) Reject(counter uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acked.remove(counter) {
		s.ackedCount--
		if !s.seen.has(counter) {
			s.missing--
		}
	}
}

// find records that a mark was found.
func (s *Stream) find(counter uint64, at Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if counter >= s.sent.Load() {
		s.unknown++
		return
	}
	if !s.seen.add(counter) {
		s.duplicated++
		return
	}
	s.seenCount++
	s.seenPositions += positionHash(counter, at)
	if s.acked.has(counter) {
		s.missing--
	}
	if counter < s.next[at.Partition] {
		if !s.unordered {
			s.reordered++
		}
	} else {
		s.next[at.Partition] = counter + 1
	}
}

// misplaced reports whether marks were found at different positions than were acknowledged. The
// check works only if exactly the acknowledged marks were found. Otherwise, either a worse problem
// has already been counted, or a mark has no known position.
func (s *Stream) misplaced() bool {
	comparable := s.placed && !s.unplaced && s.missing == 0 && s.seenCount == s.ackedCount
	return comparable && s.ackedPositions != s.seenPositions
}

// positionHash hashes a mark and its position. Collisions are very unlikely, even between sums of
// hashes.
func positionHash(counter uint64, at Position) uint64 {
	h := counter*0x9e3779b97f4a7c15 ^ uint64(at.Partition)*0xc2b2ae3d27d4eb4f ^ uint64(at.BaseOffset)*0x165667b19e3779f9
	h ^= h >> 32
	h *= 0xd6e8feb86659fd93
	h ^= h >> 29
	return h
}
