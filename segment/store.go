package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// Store is one shard's storage: its journal and the logs of its partitions. It
// is a value that reacts: nothing in it blocks, and all I/O goes through
// core.Disk. After Start it belongs to the shard's thread.
type Store struct {
	*environment
	jobs      jobQueue
	space     freeSpace
	clock     clockWatch
	logs      logLists
	states    stateJobs
	tails     tails
	files     files
	trails    trails
	removals  removals
	indexes   indexes
	extents   extentReturn
	saves     segmentSaves
	snapshots snapshots
	journal   *journal
	writers   writers
	reads     reads
	lookups   lookups
	retention retention
	compactor compactor
	scrubber  scrubber

	replay     *startup // until Start
	activeNext int      // where Tick goes on in the active logs
	dropping   []*Log
	installing []*Copy                   // finished; they wait for their logs to come to rest
	leaving    map[core.PartitionID]*Log // replicated ones that are dropped and have a folder still
	unopened   map[core.PartitionID]bool // known to the journal at the start: may have a folder
	refused    []*LogIdentity            // logs that could not be opened
	// stopStuckAt is when a stop gives up the frames that find no room in the journal.
	stopStuckAt int64
	stopUnclean bool // it has given up checkpoints
}

// Err is not nil once a journal write or sync has failed. Nothing in doubt is
// acked any more and the process must end.
func (s *Store) Err() error {
	if s.journal.err != nil {
		return s.journal.err
	}
	return nil
}

// reopened has a log go on under its new generation.
func (s *Store) reopened(l *Log) {
	if l.replica != nil {
		s.logs.checkpointFirst(l, nil)
	} else {
		s.ports.Replicas.Reopened(s, l)
	}
}

// Stats returns the counters and gauges of this moment.
func (s *Store) Stats() Stats {
	st := s.stats
	st.Logs = len(s.logs.byID)
	st.CacheBytes = s.tails.cache.bytes
	st.OpenFiles = s.files.open
	st.ReadsUnderWay = s.reads.count
	st.JournalFree, st.JournalLive = len(s.journal.free), len(s.journal.live)
	st.Full, st.ClockJumped = s.full, s.clock.jumped
	st.ScrubBegan, st.ScrubLeft = s.scrubber.endedBegan, s.scrubber.left()
	for _, l := range s.logs.unsynced {
		st.RiskBytes += l.unsynced
		if l.unsyncedSince != 0 && (st.RiskSince == 0 || l.unsyncedSince < st.RiskSince) {
			st.RiskSince = l.unsyncedSince
		}
	}
	st.Written, st.AllDamages = st.JournalBytes+st.SegmentBytes, st.Damages+st.JournalDamages
	st.Amplification = st.WriteAmplification()
	return st
}

// SteadyClock tells ages: everything that expires asks it.
func (s *Store) SteadyClock() *core.SteadyClock { return &s.steady }

// Stamp is the time that what is stored at a reading of the clocks has to carry, so that its age
// can be told whatever happens: the wall clock, unless it was set a moment ago.
func (s *Store) Stamp(wall, mono int64) int64 { return s.stamp(wall, mono) }

// Full says whether appends are refused for want of space.
func (s *Store) Full() bool { return s.full }

// Relieve gives up frames that are kept for readers, the oldest first, and has
// some of the others made durable so that they can be given up next. It is called
// when memory for batches has run out, which may be before the budget has.
func (s *Store) Relieve() { s.tails.evict(relieveBytes) }
