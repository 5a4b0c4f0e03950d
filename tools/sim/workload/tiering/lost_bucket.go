package tiering

import (
	"fmt"

	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// loseBucket empties the bucket, and follows the manual: resume, and trim the records that were only in
// the bucket. Everything that is still on the disks must be uploaded again.
func (r *Run) loseBucket() {
	r.recoverFully()
	r.settleTiering(true)
	if r.Failed != nil {
		return
	}
	r.Note("the bucket is lost")
	r.Count(eventBucketLost)
	r.bucketLost, r.Bucket.Store = true, mem.Store{}
	clear(r.contents.data)
	r.contents.lostPoints = map[pointDir]string{}
	for dir, points := range r.contents.points {
		if len(points) > 0 {
			r.contents.lostPoints[dir] = points[len(points)-1].Key
		}
	}
	clear(r.contents.points)
	r.runFaults(r.Between(0, 1500e6))
	r.Recover()
	r.Sleep(world.LateMax) // the last puts arrive, and every node checks the bucket
	r.Await(world.HealTime, func() string {
		problem := r.bucketUnusable()
		if problem != "" {
			r.askToResume("")
		}
		return problem
	})
	offloaded := map[*tieredPartition]int64{}
	for _, p := range r.partitions {
		if p.followLeader(); p.localStart > p.start && !p.Topic.Deleted {
			offloaded[p] = int64(p.localStart)
			r.Count(EventOffloadedLost)
		}
	}
	r.Await(world.HealTime, func() (missing string) {
		for _, p := range r.partitions {
			if p.followLeader(); p.Topic.Deleted {
				continue
			}
			if int64(p.start) < offloaded[p] {
				r.TrimTo(p.History, offloaded[p])
				missing = fmt.Sprintf("%v is not trimmed to %d", p.History, offloaded[p])
			} else if problem := p.bucketProblem(); problem != "" {
				missing = fmt.Sprintf("%v is not uploaded again: %s", p.History, problem)
			}
		}
		return missing
	})
	r.Await(world.HealTime, r.missingObjects)
	r.bucketLost = false
}

// missingObjects describes a leader that still reports missing objects of this workload's topics.
func (r *Run) missingObjects() string {
	if r.Clock.Elapsed < r.missingAt+2e9 {
		return r.missing
	}
	return ""
}

func (r *Run) losesBucket() bool {
	return r.faults.Has(fault.LostBucket) || r.faults.Only == nil && r.Seed%8 == 3
}
