package remote

import (
	"container/list"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Host connects a serving Part to the partition's other parts.
type Host interface {
	// PointState returns the committed state for a restore point, without the manifest and without
	// any open or aborted transactions.
	PointState() []byte
	// HasCronSchedules reports whether the committed state of a schedule topic has a cron schedule.
	HasCronSchedules() bool
	// CronState is like PointState, but has only those cron schedules.
	CronState() []byte
	// ArchivedRange returns the offsets in the partition's archive between which the committed state has dead
	// jobs. Without any, it returns math.MaxInt64 and 0.
	ArchivedRange() (from, to int64)
	// OldestTransaction returns the ID of the transaction that holds back the stable offset, or "" if
	// it is not known.
	OldestTransaction() string
}

// Part is the port.Part that stores a partition's manifest in Partition.Manifest. On the serving
// copy, it also runs the session that uploads the partition.
type Part struct {
	*port.Partition
	shared *Shard
	host   Host

	// The remaining fields are used only while the partition serves.
	listed   *list.Element // in Shard.parts; nil if the partition does not serve
	runnable bool          // in Shard.runnable
	mode     mode
	session  *session // nil while the partition is idle or fenced

	manifestIndex core.Index // of the newest manifest frame that this copy has appended
	changedIndex  core.Index // of the newest entry that a restore point has to cover
	// changedSince is the monotonic time of the first change that no saved state includes, or never.
	changedSince int64

	// knownIndex is the highest index that a restore point of this log can have: the applied index at
	// the takeover, or that of a restore point that this copy has uploaded since.
	knownIndex core.Index
	tookOver   bool  // knownIndex is set
	rewriteAt  int64 // monotonic; no rewrite starts before then
	// rewriteErr is why the last rewrite of a log that doesn't offload has failed its check, until one succeeds.
	rewriteErr error

	fencedBy string // the key that has fenced the partition, or ""
	resuming bool   // an operator has asked to delete the keys that fence it
	flushing bool   // an operator has asked for a restore point
	// flushIndex is not 0 while a flush waits for a sweep of a restore point that includes that entry.
	flushIndex core.Index
	verified   verification
	lastError  error // of the last request or export, if it failed

	listedEpoch uint64 // of an archive: an epoch of the metadata that lists it, or 0
}

// mode is what a leader does in the bucket.
type mode uint8

const (
	modeIdle    mode = iota // the partition has never been tiered
	modeUpload              // it is tiered
	modeCleanUp             // tiering has been turned off
	modeCron                // it has the cron schedules of a topic that is not tiered (cron.go)
)

// NewPart returns the part of a partition without a manifest.
func (s *Shard) NewPart(of *port.Partition, host Host) *Part {
	return &Part{Partition: of, shared: s, host: host, changedSince: never}
}

// Replay applies a manifest frame, which holds the whole manifest.
func (p *Part) Replay(_ *format.FrameHeader, payload []byte) error { return p.Restore(payload) }

// AppendState appends the manifest, if the partition has one.
func (p *Part) AppendState(b []byte) []byte {
	if p.Manifest == nil {
		return b
	}
	return p.Manifest.Append(b)
}

// Restore loads the output of AppendState.
func (p *Part) Restore(state []byte) error {
	m, err := object.ParseManifest(state)
	if err == nil {
		p.Manifest = m
	}
	return err
}

// Start schedules the first step.
func (p *Part) Start() {
	if p.Unavailable == nil && !p.Shard.Stopping {
		p.listed = p.shared.parts.PushBack(p)
		p.wake()
	}
}

// Stop ends the session. Its requests in flight keep their memory until they finish.
func (p *Part) Stop(*proto.Error) {
	if p.listed != nil {
		p.shared.parts.Remove(p.listed)
		p.listed = nil
		p.endSession()
	}
}

// CanMove implements port.Mobile. The new shard would forget an operator's request, although the leader epoch
// stays the same. It would also distrust the restore points of a partition that has just been resumed.
func (p *Part) CanMove() bool {
	fenced := p.Manifest != nil && p.Manifest.Fenced
	return !fenced && !p.resuming && p.flushIndex == 0 && !p.verified.requested && !p.verified.restart
}

// LogAdvanced schedules a step, because there may be more to upload.
func (p *Part) LogAdvanced() {
	if p.mode != modeIdle || p.uploadsOnlyCron() {
		p.wake()
	}
}

// Configured schedules a step, because tiering may have been turned on or off.
func (p *Part) Configured() { p.wake() }

// wake schedules a call to step.
func (p *Part) wake() {
	if !p.runnable && p.listed != nil {
		p.runnable = true
		p.shared.runnable.Push(p)
	}
}

// step starts or ends the session as the settings require, and lets it continue.
func (p *Part) step() {
	if mode := p.wantedMode(); mode != p.mode {
		p.endSession()
		p.mode, p.fencedBy, p.changedSince, p.flushIndex = mode, "", never, 0
		p.rewriteErr = nil
	}
	p.noteChange()
	if p.fencedBy != "" {
		p.storeFence()
	}
	// A session starts from the committed manifest, so that of the previous session must be applied.
	if p.session == nil && p.mode != modeIdle && p.fencedBy == "" && p.manifestApplied() {
		p.session = newSession(p)
	}
	if p.session != nil {
		p.session.step()
	}
}

func (p *Part) wantedMode() mode {
	switch {
	case p.Tiered():
		return modeUpload
	case p.uploadsOnlyCron():
		return modeCron
	case p.Manifest == nil && p.manifestIndex == 0, p.isGroups(), p.Shard.Ports.View() == nil:
		return modeIdle
	}
	return modeCleanUp
}

// endSession ends the session. The next step starts another, unless the partition is fenced.
func (p *Part) endSession() {
	if p.session != nil {
		p.session.end()
		p.session = nil
		p.wake()
	}
}

func (p *Part) manifestApplied() bool { return p.Replica.AppliedIndex() >= p.manifestIndex }

// noteChange records that the log has new entries. The part's own manifest frames don't count.
func (p *Part) noteChange() {
	if last := p.Replica.LastIndex(); last > p.manifestIndex {
		p.markChanged(last)
	}
}

// markChanged records that the next restore point has to cover an entry.
func (p *Part) markChanged(index core.Index) {
	if index > p.changedIndex {
		p.changedIndex, p.changedSince = index, min(p.changedSince, p.Shard.Now)
	}
}

// isGroups reports whether this is a partition of the groups topic. It has no records, so it needs
// restore points, but a manifest only to store a fence.
func (p *Part) isGroups() bool { return p.Topic.Name == core.GroupsTopic }

func (p *Part) isSchedule() bool {
	_, scheduled := proto.ScheduledFor(p.Topic.Name)
	return scheduled
}

// logAttrs returns the attributes of a log message about the partition.
func (p *Part) logAttrs(more ...any) []any {
	return append([]any{"topic", p.Topic.Name, "partition", p.Number}, more...)
}
