package segment

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/replay"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// OpenStore replays a shard's journal. It blocks; shards may be opened in parallel.
func OpenStore(dir *datadir.Dir, shard core.ShardID, ports Ports, options Options) (*Store,
	error) {
	core.Assert(ports.Replicas != nil, "the Replicas port must be set")
	core.Assert(int(shard) < dir.Shards(), "a store's shard must exist in the data directory's layout")
	if ports.Log == nil {
		ports.Log = slog.New(slog.DiscardHandler)
	}
	if ports.Scheduler == nil {
		ports.Scheduler = background.NewScheduler(core.DurationUnlimited, ports.Clock, nil)
	}
	watched := &watchedDisk{Disk: ports.Disk}
	ports.Disk = watched
	s := newStore(&environment{
		dataDir: dir, shard: shard, ports: ports, options: options.withDefaults(),
		log: ports.Log.With("shard", int(shard)), wall: ports.Clock.Now(),
		mono: ports.Clock.Monotonic(),

		watched: watched, queue: ports.Scheduler.NewQueue(ports.Disk), workerFS: newWorkerFS(ports, dir.JournalFS()),
	})
	s.clock.start()
	s.saltState = dir.Salt()
	if err := dir.AllocateJournal(shard); err != nil {
		return nil, err
	}
	position := dir.Journal(shard)
	if !s.options.SerialJournalScan {
		position.Parallel = s.options.Parallel
	}
	found, err := replay.ReadConfirmed(position, s.options.CacheBytes, s.log, suspect.Rounds{Sleep: s.options.Sleep})
	if err == nil {
		err = found.CheckLengths()
	}
	if err != nil {
		return nil, err
	}
	s.replay = &startup{Journal: found,
		source: replay.Source{Location: dir.Journal(shard)}}
	if err := runSteps(s.listQuarantined, s.listSuspectMarkers, s.listDiscards); err != nil {
		return nil, err
	}
	if s.journal, err = openJournal(s, found); err != nil {
		return nil, err
	}
	s.monitor = diskMonitor{environment: s.environment, logs: &s.logs, tails: &s.tails, journal: s.journal}
	s.stats.JournalCorruptions += uint64(found.Corruptions + found.Repaired)
	return s, nil
}

// newStore wires up a store's components. Each gets pointers to the components that it uses.
func newStore(e *environment) *Store {
	s := &Store{environment: e, removing: make(map[core.PartitionID]*Log),
		unopened: make(map[core.PartitionID]bool)}
	s.jobs = jobQueue{environment: e}
	s.space = freeSpace{environment: e}
	s.clock = clockMonitor{environment: e}
	s.logs = logLists{environment: e, space: &s.space, states: &s.states,
		byID: make(map[core.PartitionID]*Log)}
	s.states = stateJobs{environment: e, jobs: &s.jobs, logs: &s.logs}
	s.tails = tails{environment: e, logs: &s.logs, states: &s.states}
	s.files = fileCache{environment: e, limit: e.options.OpenFiles}
	s.removals = removals{environment: e, jobs: &s.jobs, files: &s.files, positions: &s.positions}
	s.indexes = indexLoader{environment: e, jobs: &s.jobs, logs: &s.logs}
	s.preallocator = preallocator{environment: e, jobs: &s.jobs, logs: &s.logs, space: &s.space}
	s.finalizer = finalizer{environment: e, jobs: &s.jobs, logs: &s.logs}
	s.snapshots = snapshots{environment: e, jobs: &s.jobs, logs: &s.logs, states: &s.states,
		tails: &s.tails}
	s.writers = writers{environment: e, logs: &s.logs, tails: &s.tails, files: &s.files,
		positions: &s.positions, removals: &s.removals, preallocator: &s.preallocator, finalizer: &s.finalizer,
		snapshots: &s.snapshots}
	s.reads = reads{environment: e, tails: &s.tails, files: &s.files, positions: &s.positions,
		removals: &s.removals, indexes: &s.indexes}
	s.lookups = lookups{environment: e, jobs: &s.jobs, removals: &s.removals, indexes: &s.indexes}
	s.retention = retention{environment: e, logs: &s.logs, tails: &s.tails,
		removals: &s.removals, indexes: &s.indexes}
	s.compactor.environment, s.compactor.jobs, s.compactor.space = e, &s.jobs, &s.space
	s.compactor.logs, s.compactor.tails, s.compactor.removals = &s.logs, &s.tails, &s.removals
	s.scrubber = scrubber{environment: e, jobs: &s.jobs, logs: &s.logs, removals: &s.removals,
		indexes: &s.indexes}
	return s
}
