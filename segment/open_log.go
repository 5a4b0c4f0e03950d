package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// LogRequest is a request to open an existing partition's log. OpenLogs sets either Log or Err.
type LogRequest struct {
	Identity LogIdentity
	Options  LogOptions
	Owner    LogOwner

	Log *Log
	Err error
	// Corrupt is set along with Err if a copy of another replica may replace the log.
	Corrupt *CorruptReplica

	recovery   *recovery
	tries      int
	rereads    logRereads
	badSectors map[string]format.BadSectors // by path
	scans      []segmentScan                // the segments to check after a read error
}

// Exists reports whether startup found any data of a log, in the journal or as a directory. It
// blocks.
func (s *Store) Exists(id LogIdentity) bool {
	p := s.replay.Partitions[id.Partition]
	if p != nil && p.Checkpoint.Flags != format.CheckpointDropped ||
		len(s.replay.quarantined[id.Partition]) > 0 {
		return true
	}
	_, err := s.ports.FS.List(id.dir())
	return !errors.Is(err, fs.ErrNotExist)
}

// OpenLog recovers the log of an existing partition, or creates an empty one. It blocks and must be
// called before Start. An error means that this partition cannot be served; others are unaffected.
// It is for a log that startup can't do without, so it waits until a bad sector is confirmed.
func (s *Store) OpenLog(id LogIdentity, o LogOptions, owner LogOwner) (*Log, error) {
	q := []LogRequest{{Identity: id, Options: o, Owner: owner}}
	if s.OpenLogs(q); q[0].Err != nil && s.awaitSectors(&q[0]) {
		s.replay.Partitions[id.Partition].OpenFailed = false
		s.forgetFailure(id)
		q = []LogRequest{{Identity: id, Options: o, Owner: owner, badSectors: q[0].badSectors}}
		s.OpenLogs(q)
	}
	return q[0].Log, q[0].Err
}

// OpenLogWithoutFiles is for a log that OpenLog has rejected. It moves the log's files into
// quarantine and opens the log from the journal alone. The journal records up to which index the
// log was durable, so this startup and all later ones report the missing entries as corrupt.
func (s *Store) OpenLogWithoutFiles(id LogIdentity, o LogOptions, owner LogOwner) (*Log, error) {
	to, err := s.dataDir.QuarantineLog(id.dir(), id.Partition, s.journal.sequence)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot quarantine its files: %w", id, err)
	}
	s.log.Error("quarantined the files of a log that cannot be opened", "log", id.String(), "to", to)
	s.replay.Partitions[id.Partition].OpenFailed = false
	s.forgetFailure(id)
	return s.OpenLog(id, o, owner)
}

// OpenLogs is like OpenLog for several partitions. It reads and then fsyncs their files
// concurrently, which keeps startup fast with thousands of partitions. It waits until corruption is confirmed.
func (s *Store) OpenLogs(list []LogRequest) {
	s.openAll(list)
	s.rereadSuspectLogs(list)
}

// openAll makes one attempt to open each log.
func (s *Store) openAll(list []LogRequest) {
	core.Assert(!s.started, "logs are opened before the store starts")
	for size := len(list); len(list) > 0; {
		opened := s.openSome(list[:min(size, len(list))])
		list, size = list[opened:], 2*opened
	}
}

// errScanLater ends the scan of a log whose frames don't fit in memory next to those of other logs.
var errScanLater = errors.New("no memory to scan the log now")

// openSome opens as many of the first logs as fit in memory, but at least one, and returns their number.
func (s *Store) openSome(list []LogRequest) int {
	budget := new(scanBudget)
	budget.left.Store(s.options.RecoveryBytes / 4) // the first log can take as much again
	for i := range list {
		if s.beginOpen(&list[i]); i > 0 {
			list[i].recovery.budget = budget
		}
	}
	s.options.Parallel.Do(len(list), func(i int) { list[i].recovery.scan() })
	if n := slices.IndexFunc(list, func(q LogRequest) bool { return q.recovery.err == errScanLater }); n >= 0 {
		for i := n; i < len(list); i++ {
			q := &list[i]
			s.stats.Corruptions += uint64(q.recovery.headersWritten)
			s.abandonLog(q.recovery.log)
			q.recovery, q.tries = nil, q.tries-1
		}
		list = list[:n]
	}
	for i := range list {
		s.reconcileOpen(&list[i])
	}
	for i, err := range s.syncFiles(list) {
		if q := &list[i]; q.recovery != nil {
			s.finishOpen(q, err)
		}
	}
	return len(list)
}

// beginOpen creates the log and its recovery, without reading any files.
func (s *Store) beginOpen(q *LogRequest) {
	id := q.Identity.Partition
	core.Assert(s.logs.byID[id] == nil, "a log is opened once")
	found := s.replay.Partitions[id]
	if found == nil {
		found = &replay.Partition{}
		s.replay.Partitions[id] = found
	}
	q.tries++
	q.recovery = &recovery{store: s, log: s.newLog(q.Identity, q.Options, q.Owner), journal: found,
		hasTornTail: make(map[*segment]bool), scanned: make(map[*segment]int64),
		unsynced: make(map[string]bool), badSectors: q.badSectors, rereads: &q.rereads}
}

// reconcileOpen runs the recovery steps that come after scanning a log's files and before fsyncing
// the accepted frames.
func (s *Store) reconcileOpen(q *LogRequest) {
	for {
		err := q.recovery.reconcile()
		if err == nil || !s.retryOpen(q, err) {
			return
		}
	}
}

// finishOpen continues recovery after the fsync, whose result is err.
func (s *Store) finishOpen(q *LogRequest, err error) {
	for {
		if err == nil {
			err = q.recovery.complete()
		}
		if err == nil {
			q.Log = q.recovery.log
			q.recovery.journal.Opened, q.recovery.journal.Frames = true, nil
			q.recovery, q.scans = nil, nil
			s.removeRestoredQuarantined(q.Log)
			return
		}
		if !s.retryOpen(q, err) {
			return
		}
		if s.reconcileOpen(q); q.recovery == nil {
			return
		}
		err = nil
		for _, name := range slices.Sorted(maps.Keys(q.recovery.unsynced)) {
			err = errors.Join(err, s.syncFile(name))
		}
	}
}

// retryOpen releases the resources of a log that failed to open, and reports whether it has scanned
// the log again. If not, the log stays closed until Reopen succeeds.
func (s *Store) retryOpen(q *LogRequest, err error) bool {
	s.abandonLog(q.recovery.log)
	found := q.recovery.journal
	q.recovery, q.scans = nil, q.recovery.scansToCheck(err)
	if q.tries == openTriesMax || !errors.Is(err, syscall.EIO) {
		found.OpenFailed = true
		s.failedToOpen = append(s.failedToOpen, &q.Identity)
		q.Err = fmt.Errorf("%s: %w", q.Identity, err)
		q.Corrupt = s.corruptReplica(q, found)
		return false
	}
	s.log.Warn("reopening a partition after a disk error", "partition", q.Identity.String(),
		"error", err)
	s.beginOpen(q)
	q.recovery.scan()
	return true
}

// openTriesMax is how many times startup tries to open a log after I/O errors. Retrying overcomes a
// transient error, and a permanent one fails again immediately.
const openTriesMax = 3

// abandonLog releases the resources of a log that could not be opened.
func (s *Store) abandonLog(l *Log) {
	delete(s.logs.byID, l.id.Partition)
	s.scrubber.ids = slices.DeleteFunc(s.scrubber.ids, func(id core.PartitionID) bool {
		return id == l.id.Partition
	})
	s.tails.freeChunks(l)
	s.tails.release(l)
}

// scan scans the log's files. It runs off the shard's thread, concurrently with other logs, and
// must not modify the store.
func (r *recovery) scan() {
	err := r.store.loadQuarantined(&r.log.id, r.journal, r.store.discards(r.log))
	if r.err = cmp.Or(err, r.journal.Unknown); r.err == nil {
		r.err = runSteps(r.finishDirChange, r.discardIfRequested, r.listSegments, r.checkWritable, r.findState, r.scanSegments)
	}
}

// reconcile decides which of the scanned frames make up the log.
func (r *recovery) reconcile() error {
	if r.err != nil {
		return r.err
	}
	return runSteps(r.merge, r.confirmLosses, r.removeBlank, r.checkLostState, r.restore, r.endLog, r.replayAccepted,
		r.removeLostStates, r.endSegments, r.requestFirstState)
}

// complete finishes recovery. The caller must already have fsynced the accepted frames, because
// this step treats them as durable and may write after them.
func (r *recovery) complete() error { return runSteps(r.loadTail, r.flushQuarantined, r.finish) }

func runSteps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// syncFiles concurrently fsyncs the files from which frames were accepted, and returns each request's result.
func (s *Store) syncFiles(list []LogRequest) []error {
	var names []string
	var requests []int // for each name
	for i := range list {
		if r := list[i].recovery; r != nil {
			for _, name := range slices.Sorted(maps.Keys(r.unsynced)) {
				names, requests = append(names, name), append(requests, i)
			}
		}
	}
	errs := make([]error, len(names))
	s.options.Parallel.Do(len(names), func(i int) { errs[i] = s.syncFile(names[i]) })
	results := make([]error, len(list))
	for i, request := range requests {
		results[request] = errors.Join(results[request], errs[i])
	}
	return results
}

func (s *Store) syncFile(name string) error {
	f, err := s.ports.FS.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}
