package background

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// freeRestNanos is the least time between two steps of Free without pressure. A file system may send
// a step's discards only after its fsync has returned.
const freeRestNanos = int64(2 * time.Millisecond)

const (
	// freeCatchUpSteps is the number of steps over which Free spreads the bytes that it is behind.
	freeCatchUpSteps = 8
	// freeCatchUpBytesMax limits those steps, because a disk may discard more slowly than it writes.
	freeCatchUpBytesMax = 32 << 20
)

// Do waits for a worker's turn, and runs blocking I/O that transfers some bytes and may end with an
// fsync. A shard must not call it.
func (s *Scheduler) Do(class Class, bytes int64, work func() error) error {
	return s.do(class, 0, bytes, work)
}

func (s *Scheduler) do(class Class, p Pressure, bytes int64, work func() error) error {
	now := s.clock.Monotonic()
	if s.sleep != nil && p < 1 && s.waits(class, now) {
		if rest := s.rest(class, now); rest > 0 {
			s.sleep(rest)
			now = s.clock.Monotonic()
		}
		t := s.take(bytes+syncCost, now)
		defer s.finish(t)
		for {
			wait := s.wait(&t, s.windowFor(class, p, 0, now), now)
			if wait == 0 {
				break
			}
			s.sleep(wait)
			now = s.clock.Monotonic()
		}
	}
	s.working[class].Add(1)
	defer s.endWork(class)
	return work()
}

// Upload is like Do, for a write to a bucket on the same disk. It tells write whether to add an fsync.
func (s *Scheduler) Upload(bytes int64, write func(fsync bool) error) error {
	return s.Do(Copy, bytes, func() error { return write(s.Limited(Copy, s.clock.Monotonic())) })
}

// Discard is like Do, for work that frees some bytes.
func (s *Scheduler) Discard(bytes int64, work func() error) error {
	return s.Do(Deletion, bytes/discardRatio, work)
}

// Free truncates a removed file in steps, until closing it has little left to free. A file system
// mounted with discard would otherwise discard all of its blocks at once, which can stall the disk for
// seconds. That harms large producers too, so Free takes its time even if nothing is limited.
//
// Retention removes data as fast as it is written, so the steps grow until Free is one and a half times as
// fast as the node's writes.
//
// Free asks for the pressure before each step. It returns early at full pressure, or after an error.
func (s *Scheduler) Free(file core.File, size int64, pressure func() Pressure) {
	sizeBefore, writtenBefore := size, s.written.Load()
	for p := pressure(); p < 1; p = pressure() {
		behind := (s.written.Load()-writtenBefore)*3/2 - (sizeBefore - size)
		cost := max(p.window(), min(behind/freeCatchUpSteps, freeCatchUpBytesMax)/discardRatio) &^ (core.DiskAlignment - 1)
		if !s.Limited(Deletion, s.clock.Monotonic()) {
			cost = max(cost, workerPieceBytesMax)
		}
		if size -= cost * discardRatio; size <= 0 {
			return
		}
		var began int64
		err := s.do(Deletion, p, cost, func() error {
			began = s.clock.Monotonic()
			if err := file.Truncate(size); err != nil {
				return err
			}
			return file.Sync() // or the file system would collect the steps, and free them together
		})
		if err != nil {
			return
		}
		if s.sleep != nil {
			rest := max(2*(s.clock.Monotonic()-began), freeRestNanos)
			s.sleep(int64(float64(min(rest, waitNanosMax)) * float64(1-p)))
		}
	}
}
