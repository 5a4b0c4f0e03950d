package remote

import (
	"cmp"
	"errors"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

var errFenced = errors.New("the partition is fenced")

// Status is a leader's view of its partition in the bucket. Times are in Unix milliseconds.
type Status struct {
	Uploading bool // the partition needs restore points
	Rewriting bool // its whole log is being uploaded again
	// Index is the newest entry that a restore point has to cover. PointIndex is that of this leader's
	// newest restore point, and PointTime is when its state was saved. Both are 0 before the first.
	// They are also 0 while the leader looks for lost objects or replaces them, so that a flush waits.
	// PointIndex is 0 until the check of FlushAndCheck has finished.
	Index, PointIndex core.Index
	PointTime         int64
	// PointIntervalNanos is the time between two restore points.
	PointIntervalNanos int64
	// UnprotectedNanos is the age of the oldest change that no restore point includes, or 0. After a
	// leader change, it counts from the takeover of the first leader that has uploaded none.
	UnprotectedNanos int64
	// PendingBytes estimates the size of the records after the remote end.
	PendingBytes int64
	// BlockedBy is the ID of the open transaction that the next restore point waits for, if known.
	BlockedBy string

	Fenced   bool
	FencedBy string // the key of the restore point that is not from this log

	Verifying    bool  // a full sweep is requested or running
	VerifiedTime int64 // when this leader's last complete full sweep ended, or 0
	VerifyErr    error // why the last full sweep was incomplete
	// MissingObjects counts the objects that the last full sweep found missing or corrupt, and
	// MissingKey is the first of them.
	MissingObjects int
	MissingKey     string

	LastErr error // of a request, a read of the log or a rewrite that is being retried
}

// verification is the progress and the result of a partition's full sweeps.
type verification struct {
	requested bool // by an operator
	running   bool
	restart   bool // the running sweep was requested
	time      int64
	err       error
	missing   missingObjects
	corrupt   map[dataKey]bool // those of the missing objects that are in the bucket, but corrupt
}

type missingObjects struct {
	count    int
	firstKey string
	offsets  segment.OffsetSet
	lost     segment.OffsetSet // those offsets, except the ones for which only a page may be missing
}

func (v *verification) start() { v.running, v.restart, v.requested = true, v.requested, false }

func (v *verification) finish(wall int64, missing missingObjects, err error) {
	if v.running, v.restart, v.missing, v.err = false, false, missing, err; err == nil {
		v.time = wall
	}
}

// interrupt leaves a requested sweep to the next session.
func (v *verification) interrupt() {
	v.running, v.restart, v.requested = false, false, v.requested || v.restart
}

func (v *verification) abort(err error) {
	if v.requested || v.running {
		v.requested, v.running, v.restart, v.err = false, false, false, err
	}
}

// missingObjects returns how many objects are missing, or 0 once the log start has passed them all.
func (p *Part) missingObjects() int {
	if p.verified.missing.offsets.EndBelow(math.MaxInt64) <= p.Replica.LogStartOffset() {
		return 0
	}
	return p.verified.missing.count
}

// Status returns the status of a serving partition.
func (p *Part) Status() Status {
	v := &p.verified
	status := Status{Uploading: p.uploads(), Fenced: p.fencedBy != "", FencedBy: p.fencedBy,
		Verifying: v.requested || v.running, VerifiedTime: v.time, VerifyErr: v.err, LastErr: cmp.Or(p.lastError, p.rewriteErr)}
	if status.MissingObjects = p.missingObjects(); status.MissingObjects > 0 {
		status.MissingKey = v.missing.firstKey
	}
	if !status.Uploading {
		return status
	}
	p.noteChange()
	status.Index, status.PointIntervalNanos = p.changedIndex, p.pointInterval()
	if p.Tiered() && !p.isGroups() {
		status.PendingBytes = p.pendingBytes()
	}
	since := p.changedSince
	if s := p.session; s != nil {
		status.Rewriting = s.rewrites.running
		if newest := s.points.newest; newest != nil && !s.pointInDoubt() {
			status.PointIndex, status.PointTime = newest.name.Index, newest.wall
		}
		if p.flushIndex != 0 {
			status.PointIndex = 0
		}
		if next := s.points.next; next != nil {
			since = min(since, next.changedSince)
		}
		if next := s.points.waiting(); next != nil && p.Replica.DecidedOffset() < next.state.NextOffset {
			status.BlockedBy = p.host.OldestTransaction()
		}
	}
	if since != never {
		status.UnprotectedNanos = max(1, p.Shard.Now-since)
	}
	return status
}

func (p *Part) pendingBytes() int64 {
	from := p.Replica.LogStartOffset()
	if p.Manifest != nil {
		from = max(from, p.Manifest.Next)
	}
	if from >= p.Replica.LogEndOffset() {
		return 0
	}
	return p.Replica.BytesFrom(from)
}

// Flush starts a restore point now, unless the newest one is current. It has finished when
// Status.PointIndex reaches the Status.Index of this moment.
func (p *Part) Flush() *proto.Error {
	if !p.uploads() {
		return p.reject("is not tiered: set remote.storage.enable=true")
	}
	if p.fencedBy != "" {
		return p.rejectFenced()
	}
	p.flushing = true
	p.wake()
	return nil
}

// FlushAndCheck is like Flush. It then also reads both restore points, and looks for all objects.
func (p *Part) FlushAndCheck() *proto.Error {
	err := p.Flush()
	if p.noteChange(); err == nil && p.flushIndex == 0 {
		p.flushIndex = p.changedIndex
	}
	return err
}

// Verify starts a full sweep that downloads every object, as soon as the leader has a restore point. It
// has finished when Status.Verifying is false.
func (p *Part) Verify() *proto.Error {
	if p.wantedMode() == modeIdle {
		return p.reject("has nothing in the bucket, because it has never been tiered")
	}
	if p.fencedBy != "" {
		return p.rejectFenced()
	}
	if err := p.checkBucket(); err != nil {
		return err
	}
	p.verified.requested, p.rewriteAt = true, 0
	p.wake()
	return nil
}

// Resume deletes the restore points that fence the partition, and starts to upload again. It does
// nothing if the partition is not fenced.
func (p *Part) Resume() *proto.Error {
	if p.fencedBy == "" {
		return nil
	}
	if err := p.checkBucket(); err != nil {
		return err
	}
	p.fencedBy, p.resuming = "", true
	p.wake()
	return nil
}

func (p *Part) checkBucket() *proto.Error {
	if p.Shard.BucketUsable() {
		return nil
	}
	return proto.CodeStorageError.Errorf(
		"the leader of partition %d of topic %s cannot use the bucket; pulsectl remote status shows why",
		p.Number, p.TopicLabel())
}

func (p *Part) rejectFenced() *proto.Error {
	return p.reject("is fenced by the restore point " + p.fencedBy + "; see pulsectl remote resume")
}

func (p *Part) reject(why string) *proto.Error {
	return proto.CodeInvalidRequest.Errorf("partition %d of topic %s %s", p.Number, p.TopicLabel(), why)
}
