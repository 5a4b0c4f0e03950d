package shard

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
	"github.com/pulsemq/pulsemq/segment/transfer"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A tiered partition that has lost all of its replicas continues from its restore point. Its new
// leader installs the restore point as a copy before it opens an epoch. A copy replaces the log
// atomically, so after a crash the log is either complete or still empty. See ADR 25. If the newest
// restore point is lost, the leader first replaces it (replica_refill_repair.go).

const (
	// refillsMax limits a shard's refills in progress, each of which has one object on the heap.
	// Others are queued.
	refillsMax = 4

	// A failed refill starts over after a pause that doubles from refillPauseMin to refillPauseMax.
	refillPauseMin = int64(500 * time.Millisecond)
	refillPauseMax = int64(30 * time.Second)
)

var (
	errRefillUnwanted = errors.New("the partition no longer needs its restore point")
	errBucketUnusable = errors.New("tiered storage is fenced, or this node has not seen the bucket yet")
)

// refills limits how many of a shard's replicas are refilled at a time.
type refills struct {
	running int
	queued  core.Queue[*refill]
}

// refill fills a replica's empty log from the bucket.
type refill struct {
	replica *localReplica
	// epoch is the epoch that waits for the current or last attempt. missing is set if that attempt
	// found no restore point.
	epoch   core.Term
	missing bool
	// foreign is set once a restore point was for another topic. The objects may be that topic's too, and
	// those of release 0.3 don't say so.
	foreign bool

	busy           bool   // an attempt is queued or running
	problem        string // why the last attempt failed
	pause, retryAt int64

	// These fields belong to the running attempt.
	points []point.Key // oldest first
	point  point.Key   // the one that is being read
	reader *point.Reader
	copy   *segment.Copy
}

// Refilling reports whether an epoch must wait, because the bucket may have what the empty log lacks.
func (r *localReplica) Refilling(epoch core.Term) bool {
	m, f := r.machine(), r.refill
	switch {
	case f != nil && f.busy:
		return true
	case m.RemoteMode() == port.RemoteUnused || !r.mayHaveLostLog(epoch):
	case m.Ports.View() == nil: // the node is starting, and doesn't know yet which topics are tiered
		return true
	case f != nil && f.missing && f.epoch == epoch:
	case r.applied.Tiered() || r.applied.kind == kindGroups:
		if f == nil {
			f = &refill{replica: r}
			r.refill = f
		}
		if m.Now >= f.retryAt {
			f.busy, f.epoch, f.missing = true, epoch, false
			r.replicas.refills.queued.Push(f)
			r.replicas.refills.start()
		}
		return true
	}
	r.refill = nil
	return false
}

// mayHaveLostLog reports whether an empty log may have had committed entries before an epoch. With
// several voters, that takes a forced recovery, so their ordinary elections never wait for the bucket.
func (r *localReplica) mayHaveLostLog(epoch core.Term) bool {
	epoch -= core.Term(core.FirstEpochOf(r.machine().Ports.View(), r.applied.ID) - 1) // a recreated topic starts above 1
	return epoch >= core.LeaderEpochGap/2 || epoch > 1 && r.assignment.Voters.Count() == 1
}

// start begins queued attempts while there is capacity.
func (s *refills) start() {
	for s.running < refillsMax && s.queued.Len() > 0 {
		f := s.queued.Pop()
		if err := f.list(""); err != nil {
			f.release(err)
		} else {
			s.running++
		}
	}
}

// check returns an error if the attempt must not continue.
func (f *refill) check() error {
	r := f.replica
	m := r.machine()
	switch {
	case r.removed || m.Stopping || !r.log.State().IsOpening() || r.log.State().Promise.Epoch != f.epoch:
		return errRefillUnwanted
	case m.BucketUsable():
		return nil
	case m.RemoteStatus().Problem != "":
		return errors.New(m.RemoteStatus().Problem)
	}
	return errBucketUnusable
}

// request sends a request, and calls next if it succeeds. An error from next ends the attempt.
func (f *refill) request(op *core.BucketOp, next func() error) error {
	if err := f.check(); err != nil {
		return err
	}
	op.Handler = func(*core.BucketOp) {
		err := cmp.Or(f.check(), op.Err)
		if err == nil {
			err = next()
		}
		if f.foreign && errors.Is(err, object.ErrForeign) {
			err = fmt.Errorf("cannot use %s: %w; move all of the partition's keys out of the bucket to start empty", op.Key, err)
		} else if point.Unusable(err) {
			err = fmt.Errorf("cannot use %s: %w; recover that object, or delete it and the partition's restore points to continue from the other objects",
				op.Key, err)
		}
		if err != nil {
			f.end(err)
		}
	}
	if !f.replica.machine().Ports.Bucket.Submit(op) {
		return errors.New("too many requests to the bucket are in progress")
	}
	return nil
}

func (f *refill) get(key string, size int64, next func([]byte) error) error {
	// A size that is out of range leaves the object truncated, and its checksum fails.
	b := make([]byte, min(max(size, 1), point.BytesMax))
	op := &core.BucketOp{Kind: core.BucketGet, Key: key, Data: [][]byte{b}}
	return f.request(op, func() error { return next(b[:op.Bytes]) })
}

// list looks for the restore points after a key.
func (f *refill) list(after string) error {
	cluster, id := f.replica.machine().RemoteStatus().ClusterID, f.replica.applied.ID
	op := &core.BucketOp{Kind: core.BucketList, Key: object.PointPrefix(cluster, id), After: after}
	return f.request(op, func() error {
		if f.points = append(f.points, point.Keys(cluster, id, op.Keys)...); len(f.points) > 0 {
			f.point = f.points[len(f.points)-1]
		}
		if op.More && len(op.Keys) > 0 {
			return f.list(op.Keys[len(op.Keys)-1].Key)
		}
		return f.listed()
	})
}

func (f *refill) listed() error {
	switch r := f.replica; {
	case f.point.Key == "":
		return f.choose(nil)
	case f.point.Epoch > core.TermMax-2*core.LeaderEpochGap:
		return fmt.Errorf("%w: %s has an impossible leader epoch", object.ErrCorrupt, f.point.Key)
	case f.epoch < f.point.Epoch+core.LeaderEpochGap/2:
		// Only a gap in the epochs makes the next leader write a restored frame. The gap must be in the
		// metadata before the log is filled, or a crash would erase every sign of the loss.
		r.epochMin = max(f.epoch, f.point.Epoch) + core.LeaderEpochGap
		f.end(nil)
		r.log.GiveUpEpoch()
	default:
		return f.choose(nil)
	}
	return nil
}

// confirmMissing lets the partition start empty, provided that the bucket has the cluster's metadata.
// A directory whose volume was just unmounted has no restore points either.
func (f *refill) confirmMissing() error {
	op := &core.BucketOp{Kind: core.BucketList, Limit: 1,
		Key: object.MetadataPrefix(f.replica.machine().RemoteStatus().ClusterID)}
	return f.request(op, func() error {
		if len(op.Keys) == 0 {
			return errors.New("the bucket has no metadata of this cluster: check remote.url")
		}
		f.missing = true
		f.end(nil)
		f.replica.log.Retry()
		return nil
	})
}

// begin starts to install the restore point.
func (f *refill) begin() (err error) {
	p := f.replica.applied
	if f.copy, err = p.machine.Store.BeginCopy(p.Log); err != nil {
		return err
	}
	f.copy.Diverged = true // the empty log has nothing to fill a gap with
	return f.advance()
}

// advance downloads the next object or page, or writes the last piece.
func (f *refill) advance() error {
	e := f.reader.Next()
	if e == nil {
		f.write(f.reader.Last())
		return nil
	}
	return f.get(e.Key(f.replica.applied.ID), e.Size, func(b []byte) error {
		piece, err := f.reader.Read(b)
		switch {
		case err != nil:
			return err
		case piece == nil:
			return f.advance()
		}
		f.write(piece)
		return nil
	})
}

func (f *refill) write(piece *transfer.Piece) {
	last := piece.State != nil
	f.copy.Write(piece, func(installed bool, err error) {
		if installed {
			f.installed()
			return
		}
		if err = cmp.Or(f.check(), err); err == nil && last {
			err = segment.ErrStoreBusy // the log was not ready to be replaced
		}
		if err == nil {
			err = f.advance()
		}
		if err != nil {
			f.end(err)
		}
	})
}

func (f *refill) installed() {
	r, key := f.replica, f.point.Key
	f.end(nil)
	if r.refill = nil; r.removed {
		return
	}
	p := r.applied
	r.machine().Ports.Log.Warn("a partition has lost all of its replicas, and continues from its restore point",
		"topic", p.Topic.Name, "partition", int(p.Number), "end", p.Log.EndOffset(), "key", key)
	r.log.Refilled()
}

// end ends a running attempt, and starts the next one in the queue.
func (f *refill) end(err error) {
	f.release(err)
	s := &f.replica.replicas.refills
	s.running--
	s.start()
}

// release frees an attempt's resources, and schedules another attempt if it has failed.
func (f *refill) release(err error) {
	if f.copy != nil {
		f.copy.Cancel()
	}
	f.busy, f.points, f.point, f.reader, f.copy = false, nil, point.Key{}, nil, nil
	if err == nil || errors.Is(err, errRefillUnwanted) {
		return
	}
	m, p := f.replica.machine(), f.replica.applied
	if m.BucketUsable() { // otherwise attempts send no requests, so they need no pause
		f.pause = min(max(2*f.pause, refillPauseMin), refillPauseMax)
		f.retryAt = m.Now + f.pause
	}
	if problem := err.Error(); problem != f.problem {
		f.problem = problem
		m.Ports.Log.Warn("a partition has no data, and waits for its restore point in the bucket",
			"topic", p.Topic.Name, "partition", int(p.Number), "error", problem)
	}
}

// status says why the partition isn't serving.
func (f *refill) status() string {
	if f.problem == "" || f.copy != nil {
		return "is being restored from the bucket"
	}
	return "waits for its restore point in the bucket: " + f.problem
}
