package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// Store is one shard's storage: its journal and the logs of its partitions. It is event-driven: it
// never blocks, and all I/O goes through core.Disk. After Start it belongs to the shard's thread.
type Store struct {
	*environment
	jobs         jobQueue
	space        freeSpace
	clock        clockMonitor
	logs         logLists
	states       stateJobs
	tails        tails
	files        fileCache
	positions    positionCache
	removals     removals
	indexes      indexLoader
	preallocator preallocator
	finalizer    finalizer
	snapshots    snapshots
	journal      *journal
	writers      writers
	reads        reads
	lookups      lookups
	retention    retention
	compactor    compactor
	scrubber     scrubber
	probe        readProbe
	monitor      diskMonitor

	replay       *startup // until Start
	reopening    *startup // from Start on, if a log could not be opened; see keptForReopening
	closedAt     int64    // monotonic, when Flush last closed all open frames
	activeNext   int      // where Tick resumes in the active logs
	visitedAt    int64    // monotonic; Tick has made the visits that were due until then
	dropping     []*Log
	installing   []*Copy                   // finished copies that wait for their logs to quiesce
	removing     map[core.PartitionID]*Log // dropped replicated logs that still have a directory
	unopened     map[core.PartitionID]bool // in the journal at startup; may have a directory
	failedToOpen []*LogIdentity            // logs that could not be opened
	// stopStuckAt is when a shutdown discards the frames that do not fit in the journal.
	stopStuckAt int64
	stopUnclean bool // the shutdown discarded checkpoints, or some logs have not recovered from a crash
	partial     bool // see StartPartial
}

// Err returns an error once a journal write or fsync has failed. Nothing in doubt is acked after
// that, and the process must exit.
func (s *Store) Err() error { return s.journal.err }

// reopened lets a log accept entries under a new generation, for example after the log is created
// or rolled back.
func (s *Store) reopened(l *Log) {
	if l.replica != nil {
		s.logs.checkpointFirst(l, nil)
	} else {
		s.ports.Replicas.Reopened(s, l)
	}
}

// Stats returns the current counters and gauges.
func (s *Store) Stats() Stats {
	st := s.stats
	st.Logs = len(s.logs.byID)
	st.CacheBytes = s.tails.cache.bytes
	st.OpenFiles = s.files.open
	st.ReadsInFlight = s.reads.count
	st.JournalFree, st.JournalLive = len(s.journal.free), len(s.journal.live)
	st.Full, st.ClockJumped = s.full, s.clock.jumped
	st.ReadsFailing = s.mono < s.readFailures.failingUntil
	st.ScrubStart, st.ScrubLeft = s.scrubber.lastPassStart, s.scrubber.bytesLeft()
	for _, l := range s.logs.unsynced {
		st.RiskBytes += l.unsynced
		if l.unsyncedSince != 0 && (st.RiskSince == 0 || l.unsyncedSince < st.RiskSince) {
			st.RiskSince = l.unsyncedSince
		}
	}
	st.Written, st.AllCorruptions = st.JournalBytes+st.SegmentBytes, st.Corruptions+st.JournalCorruptions
	st.Amplification = st.WriteAmplification()
	return st
}

// SteadyClock returns the clock that all expiry uses to compute ages.
func (s *Store) SteadyClock() *core.SteadyClock { return &s.steady }

// Stamp returns the timestamp for data stored at the given clock readings. This is normally the
// wall clock time. Just after the wall clock was changed, it is the time that the clock would have
// shown without the change, so that the data's age can always be computed.
func (s *Store) Stamp(wall, mono int64) int64 {
	s.clock.confirm()
	return s.stamp(wall, mono)
}

// Full reports whether appends are rejected because the disk is full.
func (s *Store) Full() bool { return s.full }

// ReclaimSlab returns a slab for an append after Ports.Slabs has refused it, or nil. It evicts cached entries, oldest
// first, and flushes some others so that they can be evicted next.
func (s *Store) ReclaimSlab(n int) *core.Slab { return s.tails.reclaimSlab(n) }

// EvictBatches frees about n bytes of the large batches that are cached in
// slabs of one core.Slab.Origin. It returns the bytes that the caller should ask for in its next turn.
func (s *Store) EvictBatches(origin uint8, n int64) int64 { return s.tails.evictOrigin(origin, n) }
