package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// holdCheck removes the markers of holds that have ended because an operator has deleted the holder's
// prefix. It runs on the controller, outside the rounds, so that a failure can't stop any uploads.
type holdCheck struct {
	running bool
	dueAt   int64
}

// noteHolds acts on the holds in a complete list.
func (d *round) noteHolds() {
	r := d.control
	for _, h := range d.holds {
		if !slices.Contains(r.status.Holds, h) {
			r.shard.Ports.Log.Warn("a restored cluster holds objects in the bucket; they are kept until you run pulsemq remote release",
				"restored_cluster", h.Holder)
			r.stored.key = "" // a new snapshot shows pulsemq remote prune that this cluster is in use
		}
	}
	if !slices.Equal(d.holds, r.status.Holds) {
		r.purge.stopScan()
		r.status.Holds, r.purge.scanAt = d.holds, 0
	}
	if c := &r.holdCheck; len(d.holds) > 0 && !c.running && (d.recheck || r.shard.Now >= c.dueAt) && r.mayRemoveMarker() == nil {
		c.running, c.dueAt = true, r.shard.Now+int64(r.shard.Options.Remote.IdleCheckInterval)
		r.removeEndedHolds(&bucketJob{shard: r.shard, mayDelete: r.mayRemoveMarker, failed: func(err error) {
			r.shard.Ports.Log.Warn("cannot check whether a hold has ended; will try again", "error", err)
			c.running = false
		}}, d.holds)
	}
}

func (r *remoteControl) mayRemoveMarker() error {
	if !r.ownsToken() || !r.shard.BucketUsable() {
		return errPurgeUnsafe
	}
	return nil
}

func (r *remoteControl) removeEndedHolds(job *bucketJob, holds []port.Hold) {
	if len(holds) == 0 {
		r.holdCheck.running = false
		return
	}
	port.ReadHoldState(job.listAll, holds[0].Holder, func(exists, _ bool) {
		if exists {
			r.removeEndedHolds(job, holds[1:])
			return
		}
		job.deleteAll([]string{object.HoldMarkerKey(r.status.ClusterID, holds[0].Holder)}, func() {
			r.checkAt = 0 // the next round updates the status
			r.schedule()
			r.removeEndedHolds(job, holds[1:])
		})
	})
}

// listAll is the job's port.ListFunc.
func (j *bucketJob) listAll(prefix string, page func([]core.BucketKey, func()), done func()) {
	j.list(prefix, false, page, done)
}
