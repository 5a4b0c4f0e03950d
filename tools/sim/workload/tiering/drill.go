package tiering

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// runDrill restores the running cluster, which continues under faults. It must keep uploading, and must
// delete nothing that the restored cluster needs. The hold then ends, and the audit checks that the
// objects leave the bucket.
func (r *Run) runDrill() {
	if r.recoverFully(); r.Failed != nil {
		return
	}
	r.settleTiering(true)
	r.Await(cleanupTime, r.uploadsCatchUp())
	n := r.Nodes[0]
	config := r.Plan.Config(n.ID)
	config.Broker.Shards = 1
	o := restore.Options{Store: r.Bucket, Cluster: r.clusterID, Config: &config, Hold: true}
	var holder string
	plan, err := restore.NewPlan(context.Background(), o)
	if err == nil {
		holder, err = plan.Execute(context.Background(), restore.Target{Files: mem.New(), Rand: r.Source(), Now: time.Unix(0, n.Now())})
	}
	if err != nil {
		r.Fail("the drill fails: %v", err)
		return
	}
	r.operating = true
	r.faults.OnBegin = append(r.faults.OnBegin, func() { r.Repeat(100e6, 500e6, r.operate) })
	r.runFaults(deleteDelay)
	r.recoverFully()
	r.settleTiering(true)
	r.Await(cleanupTime, r.uploadsCatchUp())
	r.Sleep(2 * deleteDelay)
	r.checkHeld(holder)

	if o.Store = &r.Bucket.Store; r.Chance(2) {
		for _, key := range r.Bucket.Store.Keys(object.ClusterPrefix(holder)) {
			r.Bucket.Store.Delete(key)
		}
	} else if err := restore.Release(context.Background(), o, holder); err != nil {
		r.Fail("the release fails: %v", err)
	}
	r.Await(world.HealTime, func() string {
		if _, ok := r.Bucket.Store.Object(object.HoldMarkerKey(r.clusterID, holder)); ok {
			return "the marker of the ended hold stays"
		}
		return ""
	})
}

// uploadsCatchUp returns a condition for Await: a restore point has the events that are committed by now.
func (r *Run) uploadsCatchUp() func() string {
	var ends []int64
	for _, p := range r.events.logs {
		ends = append(ends, p.End)
	}
	return func() string {
		for i, p := range r.events.logs {
			if p.pointEnd(r.clusterID) < ends[i] {
				return "the uploads have stopped"
			}
		}
		return ""
	}
}

// checkHeld checks that the bucket has all objects of a restored cluster.
func (r *Run) checkHeld(holder string) {
	for _, p := range r.partitions {
		points := r.contents.points[pointDir{holder, p.id}]
		if len(points) == 0 || points[0].manifest == nil {
			continue
		}
		err := r.contents.walk(p.id, points[0].manifest.Entries, points[0].start, func(e *object.Entry, _ *storedData) {
			if e.Next <= p.start {
				r.Count(eventHeld)
			}
		})
		if err != nil {
			p.Fail("the restored cluster has lost a held object: %v", err)
		}
	}
}
