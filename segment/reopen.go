package segment

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/scrub"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// A running store opens a log that startup could not open in three steps (ADR 6):
//
//  1. Reopen runs startup's recovery on a worker, and writes the frames in held/ to the log's segments.
//  2. The shard passes the recovered state and frames to the log's owner.
//  3. Adopt makes a checkpoint durable. Only then does the log take writes, and lose its files in held/.
//
// Until then, a crash or another failure leaves the files as an interrupted startup does.

// UnopenedLog is a log that could not be opened.
type UnopenedLog struct {
	// Err is the reason why the latest attempt failed.
	Err error
	// Corrupt is set if a copy of another replica could overcome that reason. See Replaceable.
	Corrupt *CorruptReplica

	id LogIdentity
	// options are those of startup. They say which writes the last shutdown may have lost, and later ones don't.
	options  LogOptions
	logged   map[string]bool // the messages of earlier attempts
	sectors  sectorWatches
	misreads suspect.Watch // the entries that the latest attempts have missed

	// failures counts the attempts in a row that have failed although the disk could read another file, and loss is
	// their verdict.
	failures suspect.Watch
	loss     suspect.Loss
}

// Replaceable reports whether a copy of another replica may replace the log. A disk error alone doesn't show that
// the files are damaged. It must last as long as that of a bad sector, outside of an outage.
func (u *UnopenedLog) Replaceable() bool {
	return u.Corrupt != nil && (!isDiskError(u.Err) || u.loss.Proven())
}

// noteFailure records a failed attempt at a monotonic time.
func (u *UnopenedLog) noteFailure(q *LogRequest, diskWorks bool, now int64) {
	if u.Err, u.Corrupt = q.Err, q.Corrupt; diskWorks && isDiskError(u.Err) {
		u.loss = u.failures.Fail(now)
	} else {
		u.failures, u.loss = suspect.Watch{}, suspect.Loss{}
	}
}

// Unopened returns the log of a request that has failed.
func (q *LogRequest) Unopened() *UnopenedLog {
	return &UnopenedLog{Err: q.Err, Corrupt: q.Corrupt, id: q.Identity, options: q.Options}
}

// Temporary reports whether another attempt could succeed. It can't if the files' contents were rejected.
func (u *UnopenedLog) Temporary() bool {
	return isFileError(u.Err) || errors.Is(u.Err, errRecoveryMemory) || errors.Is(u.Err, errUnconfirmedLoss)
}

// isFileError reports whether an operation on a file has failed.
func isFileError(err error) bool {
	return errors.As(err, new(syscall.Errno)) || errors.As(err, new(*fs.PathError)) ||
		errors.Is(err, format.ErrUnreadable) || errors.Is(err, core.ErrDiskFull) || errors.Is(err, core.ErrShortWrite)
}

// CanReopen reports whether Reopen may be called. While the journal is pinned, held/ lacks some of its data.
func (s *Store) CanReopen() bool { return !s.journal.pinned && !s.stopping }

// Reopen recovers a log on a worker. It calls done with the result, or with nil after it has updated u. Nothing
// else may use the log's files meanwhile. The worker calls excerpt in place of LogOwner.Excerpt.
func (s *Store) Reopen(u *UnopenedLog, excerpt func([]byte, *format.FrameHeader, []byte) []byte, done func(*RecoveredLog)) {
	core.Assert(s.started && s.CanReopen(), "a log is reopened only once its journal data is saved")
	messages := &newMessages{Handler: s.log.Handler(), earlier: u.logged, seen: make(map[string]bool)}
	scratch := s.newScratchStore(u.id.Partition, slog.New(messages))
	q := LogRequest{Identity: u.id, Options: u.options, Owner: &recording{excerpt: excerpt}, badSectors: u.sectors.bad,
		rereads: logRereads{watch: u.misreads, now: s.mono, stale: errors.Is(u.Err, errUnconfirmedLoss)}}
	var recovered *RecoveredLog
	var diskWorks bool
	var checks map[string]format.SectorCheck
	s.jobs.submit(&funcJob{
		run: func() error {
			recovered = scratch.recoverAlone(&q)
			checks = checkSectors(s.workerFS.scrubbing, q.scans)
			diskWorks = q.Corrupt != nil && scrub.DiskReadable(s.workerFS.scrubbing)
			return q.Err
		},
		done: func(err error) {
			s.addRecoveryStats(scratch, err == nil)
			if u.misreads = q.rereads.watch; !errors.Is(err, errUnconfirmedLoss) { // that scan has needed the same bad sectors
				u.sectors.observe(checks, s.mono)
			}
			if u.logged = messages.all(); err != nil {
				u.noteFailure(&q, diskWorks, s.mono)
			}
			done(recovered)
		}})
}

// RecoveredLog is a log that Reopen has recovered. It may be abandoned at any time before Adopt.
type RecoveredLog struct {
	detached *DetachedLog
	recorded *recording
	held     []string // its files in held/
	marked   bool     // it has a suspect marker
}

// Restore passes the state from which recovery started to the log's owner.
func (r *RecoveredLog) Restore(owner LogOwner) error {
	l := r.detached.log
	l.owner = owner
	err := owner.Restore(r.recorded.state)
	for _, g := range slices.Backward(l.segments) {
		if g.statePoint != 0 {
			g.stateOffloadLimit = l.offloadLimit()
			break // an older state has another manifest
		}
	}
	return err
}

// ReplayNext passes the next committed frame to the owner that Restore got. It returns false if there is none.
func (r *RecoveredLog) ReplayNext() bool {
	frames := &r.recorded.frames
	if frames.head == len(frames.frames) {
		return false
	}
	f, excerpt := frames.pop()
	r.detached.log.owner.Replay(&f.FrameHeader, excerpt)
	return true
}

// Adopt adds a log whose owner has replayed all frames, and passes it to done once the journal has its
// checkpoint. It never calls done after Stop, and the shutdown is then not clean.
func (s *Store) Adopt(r *RecoveredLog, done func(*Log)) {
	if s.stopping {
		return
	}
	r.recorded = nil
	s.Claim(r.detached, func() {
		if !s.stopping {
			done(s.attachRecovered(r))
		}
	})
}

// attachRecovered adds a log whose claim is durable.
func (s *Store) attachRecovered(r *RecoveredLog) *Log {
	l := s.Attach(r.detached, r.detached.log.owner)
	s.forgetFailure(l.id)
	delete(s.unopened, l.id.Partition)
	s.logs.markLater(l)
	if r.marked {
		s.applySuspectMarker(l)
	} else if l.replica != nil {
		s.logs.checkpointFirst(l, nil) // as at startup, it includes a RecordLostState that follows in this turn
	}
	if len(r.held) > 0 {
		s.removeHeld(r.held)
	}
	return l
}

// forgetFailure lets a shutdown be clean again, as far as one log is concerned.
func (s *Store) forgetFailure(id LogIdentity) {
	s.failedToOpen = slices.DeleteFunc(s.failedToOpen, func(other *LogIdentity) bool { return *other == id })
}

// removeHeld removes an open log's files in held/.
func (s *Store) removeHeld(names []string) {
	s.removals.removeFiles(format.QuarantinedFramesDir, names...)
}
