package segment

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
)

// writerRetryNanos is how long a log waits before retrying after a segment failure.
const writerRetryNanos = 1e9

// environment is the state shared by all components of a store. Each component is a struct with its
// own state and methods, and has pointers only to the lower components that it calls.
type environment struct {
	dataDir *datadir.Dir
	shard   core.ShardID
	ports   Ports
	options Options
	log     *slog.Logger

	watched      *watchedDisk      // the same as ports.Disk
	queue        *background.Queue // for all I/O but the journal's commits
	workerFS     workerFS
	syncObserver func(journal bool, began, ended int64) // may be nil
	// smallWaiting is set when a small batch needs an fsync, until the next journal group has one.
	// lightWaiting is set with it if the batch's log has not bypassed the journal recently, and
	// quietWaiting if that log also has less than a page in flight.
	smallWaiting, lightWaiting, quietWaiting bool

	wall   int64            // timestamp for stored data, as of the last Tick
	mono   int64            // as passed to the last Flush or Tick
	steady core.SteadyClock // used to compute ages

	started           bool
	stopping          bool
	full              bool  // the disk is full, so appends are rejected
	segmentBytesLimit int64 // value of Stats.SegmentBytes at which the shard's share of the disk is full
	saltState         uint64
	stats             Stats
	times             diskTimes

	sawCorruption bool
	readFailures  readFailures
}

// workerFS has the views of the file system through which background jobs wait for the disk scheduler.
type workerFS struct{ states, deletion, compaction, scrubbing, journalScrubbing, copies core.FS }

func newWorkerFS(p Ports, journal core.FS) workerFS {
	if files, ok := p.FS.(interface{ ScheduleDeletions(*background.Scheduler) }); ok {
		files.ScheduleDeletions(p.Scheduler)
	}
	view := func(class background.Class) core.FS { return p.Scheduler.Files(p.FS, class) }
	return workerFS{states: view(background.StateFiles), deletion: view(background.Deletion),
		compaction: view(background.Compaction), scrubbing: view(background.Scrubbing), copies: view(background.Copy),
		journalScrubbing: p.Scheduler.Files(journal, background.Scrubbing)}
}

// awaitedFS returns the view of the file system for one job that a request waits for.
func (s *environment) awaitedFS(class background.Class) core.FS {
	return s.ports.Scheduler.AwaitedFiles(s.ports.FS, class)
}

// paced reports whether writeback has to yield to small producers.
func (s *environment) paced() bool { return s.ports.Scheduler.Limited(background.Writeback, s.mono) }

// hasLevel reports whether a feature level is finalized.
func (s *environment) hasLevel(level core.Level) bool {
	return s.ports.Level == nil || s.ports.Level() >= level
}

// age returns the age of something stamped with a wall clock time.
func (s *environment) age(wall int64) int64 { return s.steady.Age(wall, s.mono) }

// stamp returns the timestamp for data stored at the given clock readings.
func (s *environment) stamp(wall, mono int64) int64 {
	return s.steady.Stamp(wall, mono, s.dataDir.ClockAhead())
}

// nextSalt returns the next number in a stream of salts that clients do not know.
func (s *environment) nextSalt() uint64 {
	s.saltState += 0x9e3779b97f4a7c15
	x := s.saltState
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9
	x = (x ^ (x >> 27)) * 0x94d049bb133111eb
	return x ^ x>>31
}
