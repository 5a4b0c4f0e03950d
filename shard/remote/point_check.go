package remote

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// A partition has two restore points: the newest and a spare (ADR 24). The spare is the previous one, or a
// copy of the newest under another nonce. Both are complete, because a sweep makes that copy before it
// deletes any object. A restore point counts only once it has been read back.

// uploadPoint uploads the next restore point and reads it back. It calls release once it no longer needs b.
func (s *session) uploadPoint(b []byte, release func()) {
	name := s.points.next.name
	releaseIfEnded := func() {
		if s.ended {
			release()
		}
	}
	s.putPoint(name, b, releaseIfEnded, func() {
		s.readPoint(name, b, releaseIfEnded, func(b []byte, err error) {
			switch q := &s.points; {
			case err != nil:
				release()
				s.rejectPoint(err)
			case q.newest != nil || q.spare != nil:
				release()
				s.pointStored()
			default: // it is the partition's first
				s.copyPoint(name, b, releaseIfEnded, func(spare object.PointName) {
					release()
					q.spare = &spare
					s.pointStored()
				})
			}
		})
	})
}

func (s *session) putPoint(name object.PointName, b []byte, release, done func()) {
	op := core.BucketOp{Kind: core.BucketPut, Key: object.PointKey(s.cluster, s.ID, name), Data: [][]byte{b}}
	s.send(&request{BucketOp: op, release: release, done: func(*core.BucketOp) { done() }})
}

// copyPoint uploads a restore point again under a new nonce.
func (s *session) copyPoint(name object.PointName, b []byte, release func(), done func(object.PointName)) {
	name.Nonce = s.Shard.Ports.Nonce()
	s.putPoint(name, b, release, func() { done(name) })
}

// readPoint downloads a restore point, and checks it as a restore would. It uses the buffer if that is
// large enough. A restore point is corrupt only if it is so in two downloads.
func (s *session) readPoint(name object.PointName, buffer []byte, release func(), done func([]byte, error)) {
	key, failed := object.PointKey(s.cluster, s.ID, name), false
	var download func()
	download = func() {
		op := core.BucketOp{Kind: core.BucketGet, Key: key, Data: [][]byte{buffer}}
		s.send(&request{BucketOp: op, release: release, done: func(op *core.BucketOp) {
			err := op.Err
			if err == nil && int64(len(buffer)) < op.Size && op.Size <= point.BytesMax {
				buffer = make([]byte, op.Size)
				download()
				return
			}
			if err == nil {
				_, err = point.NewReader(s.Topic, s.ID, name, buffer[:op.Bytes])
			}
			switch {
			case err == nil:
				done(buffer[:op.Bytes], nil)
			case failed || errors.Is(err, core.ErrObjectMissing):
				done(nil, fmt.Errorf("cannot read back the restore point %s: %w", key, err))
			default:
				failed = true
				download()
			}
		}})
	}
	download()
}

// rejectPoint deletes the next restore point, which the bucket has not stored correctly. Another one
// follows after a pause.
func (s *session) rejectPoint(cause error) {
	q := &s.points
	s.reportFailure(cause)
	s.delete(s.pointKeys([]object.PointName{q.next.name}), func() {})
	s.abandonPoint()
	q.rejected++
	q.nonce, q.dueAt = s.Shard.Ports.Nonce(), s.retryTime(q.rejected)
}

// securePoints makes sure that the sweep's own restore point and the spare are intact and of the same
// entry, and then calls next. If its own is corrupt, the sweep starts over after the next one.
//
// A newer restore point may be stored meanwhile. That one has just been read back, and the sweep's own is
// then the spare.
func (w *sweep) securePoints(own *storedPoint, next func()) {
	q := &w.points
	w.readPoint(own.name, make([]byte, max(own.size, 1)), nil, func(b []byte, err error) {
		switch {
		case q.newest != own:
			next()
		case err != nil:
			w.reportCorruptPoint(err)
			q.newest, q.corrupt = nil, append(q.corrupt, own.name)
			q.nonce, q.dueAt = w.Shard.Ports.Nonce(), w.Shard.Now
			w.changedSince = min(w.changedSince, w.Shard.Now)
			w.startOver()
		case q.spare == nil || compareEntries(*q.spare, own.name) != 0:
			w.replaceSpare(own, b, next)
		default:
			spare := *q.spare
			w.readPoint(spare, make([]byte, len(b)), nil, func(_ []byte, err error) {
				if err == nil || q.newest != own {
					next()
					return
				}
				w.reportCorruptPoint(err)
				q.spare, q.corrupt = nil, append(q.corrupt, spare)
				w.replaceSpare(own, b, next)
			})
		}
	})
}

// replaceSpare makes a copy of the sweep's own restore point the spare.
func (w *sweep) replaceSpare(own *storedPoint, b []byte, next func()) {
	q := &w.points
	w.copyPoint(own.name, b, nil, func(name object.PointName) {
		if q.newest == own {
			q.spare = &name // the sweep deletes the previous one
		} else {
			q.retire(&name)
		}
		next()
	})
}

func (w *sweep) reportCorruptPoint(err error) {
	w.Shard.Ports.Log.Warn("a restore point is missing or corrupt in the bucket, and will be replaced",
		w.logAttrs("error", err)...)
}

// startOver ends the sweep. A full one follows once there is a current restore point.
func (w *sweep) startOver() {
	w.sweeps.wantFull, w.sweeps.wantAudit = true, true
	w.endSweep()
}
