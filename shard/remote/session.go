package remote

import (
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// gapTriesMin is how often an export must stop at lost records before it may skip them. The other
// replicas need time to report whether they are intact.
const gapTriesMin = 3

// session is a leader's work in the bucket, from its first look at the restore points until it stops
// serving, is fenced or changes its mode. Its callbacks are not called after it has ended.
type session struct {
	*Part
	cluster string
	epoch   core.Term
	resumed uint64 // the metadata epoch of the cluster's last resume
	ended   bool

	requests []*request
	timer    timer
	wakeAt   int64 // the earliest time that the current step waits for

	forBuffers, forState, forSweep, forVerification waitPosition

	// A session runs one export at a time, because each begins where the previous one has ended.
	exporting      bool
	exportFailures int   // in a row
	exportGaps     int   // how many of those were at lost records
	exportAt       int64 // monotonic; no export starts before then
	hint           segment.ExportHint

	checked  bool // the first checkPoints has passed
	manifest manifestWriter
	objects  objects
	rewrites rewrites
	points   points
	sweeps   sweeps
	archive  archiveWait
}

func newSession(p *Part) *session {
	s := &session{Part: p, cluster: p.Shard.Ports.View().ClusterID(), epoch: core.Term(p.LeaderEpoch())}
	s.timer.expire, s.archive.session = p.wake, s
	s.resumed = p.shared.seen.resumed
	p.takeOver()
	s.points.nonce, s.points.dueAt = p.Shard.Ports.Nonce(), p.Shard.Now
	s.objects.waitingSince, s.objects.countedFrom = never, -1
	s.rewrites.finishedAt, s.rewrites.checkAt = p.lastTurn(p.shared.options().RewriteInterval), p.Shard.Now
	s.sweeps = sweeps{startedAt: p.lastTurn(p.shared.options().SweepInterval), wantFull: true, scrubbedTo: s.initialScrubbedTo()}
	if p.resuming {
		s.sweeps.startedAt = p.Shard.Now
	}
	if p.lastError = nil; p.mode != modeCleanUp && p.changedIndex > 0 {
		p.changedSince = min(p.changedSince, p.Shard.Now)
	}
	s.checkFirst()
	return s
}

// lastTurn returns the monotonic time at which a periodic task of the partition was last due. The times
// depend only on the wall clock and the partition's ID, so leader changes don't postpone the task.
func (p *Part) lastTurn(interval time.Duration) int64 {
	return p.Shard.Now - p.Shard.Wall + turnBefore(p.Shard.Wall, uint64(p.ID), interval)
}

// step starts whatever can start now, and sets the timer for the rest.
func (s *session) step() {
	s.wakeAt = never
	if s.mode == modeCleanUp {
		s.stepManifest()
	} else if s.checked && s.mode == modeCron {
		s.stepCron()
	} else if s.checked {
		s.followLogStart()
		if s.stepManifest(); s.ended { // it has rejected its draft
			return
		}
		if s.manifest.announced() {
			s.stepPoint()
			s.stepRewrite()
			s.stepObjects()
		}
	}
	s.stepSweep()
	s.leaveWaitQueues()
	s.shared.setTimer(&s.timer, s.wakeAt)
}

// due reports whether a monotonic time has come. If not, the session takes a step at that time.
func (s *session) due(at int64) bool {
	if at > s.Shard.Now {
		s.wakeAt = min(s.wakeAt, at)
	}
	return at <= s.Shard.Now
}

// leaveWaitQueues gives up the places that the session has not asked for in this step.
func (s *session) leaveWaitQueues() {
	b := &s.shared.budget
	b.forBuffers.endStep(&s.forBuffers)
	b.forState.endStep(&s.forState)
	b.sweeps.endStep(&s.forSweep)
	b.verifications.endStep(&s.forVerification)
}

// end releases everything but the memory of requests and exports in flight, which release their own.
func (s *session) end() {
	s.ended = true
	for _, r := range s.requests {
		r.cancel()
	}
	s.archive.rpc.Cancel()
	s.abandonPoint()
	s.endRewrite()
	s.endSweep()
	s.leaveWaitQueues()
	s.shared.setTimer(&s.timer, never)
}

// mayExport reports whether an export could start now, given the memory.
func (s *session) mayExport() bool {
	return !s.exporting && (s.exportFailures == 0 || s.due(s.exportAt))
}

// export starts an export. Its sink must call exported.
//
// Lost records are skipped only if no other replica has them. Otherwise that replica takes over and
// uploads them.
func (s *session) export(e *segment.Export) {
	s.exporting = true
	s.shared.budget.exports++
	if e.Hint = s.hint; s.exportGaps >= gapTriesMin && !s.MayRegainRecords() {
		e.SkipLost = s.skippable().Contains
	}
	s.Replica.Export(e)
}

// exported records the outcome of an export.
func (s *session) exported(e *segment.Export) {
	s.exporting, s.hint = false, e.Hint
	s.shared.budget.exports--
	s.shared.budget.forBuffers.wakeFirst()
	if s.ended {
		return
	}
	s.wake()
	s.Replica.NoteExport(e.Err)
	if n := len(e.Skipped); n > 0 {
		s.Shard.Ports.Log.Error("a tiered partition is uploaded without records that are corrupt on every replica",
			s.logAttrs("offsets", fmt.Sprintf("[%d, %d)", e.Skipped[0].First, e.Skipped[n-1].Next))...)
	}
	if e.Err == nil {
		if s.exportFailures > 0 {
			s.lastError = nil
		}
		s.exportFailures, s.exportGaps = 0, 0
		return
	}
	if errors.Is(e.Err, segment.ErrExportGap) {
		s.exportGaps++
	}
	if !errors.Is(e.Err, segment.ErrStoreBusy) {
		s.reportFailure(e.Err)
	}
	s.exportFailures++
	s.exportAt = s.retryTime(s.exportFailures)
	if s.exportGaps >= gapTriesMin && !s.skippable().Contains(e.Gap) {
		s.Shard.Ports.Log.Error("cannot upload a partition again, because its log is corrupt; the bucket keeps its older objects",
			s.logAttrs("error", e.Err)...)
		s.abandonRewrite(s.shared.options().RewriteInterval)
	}
}
