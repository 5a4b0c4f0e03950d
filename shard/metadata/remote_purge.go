package metadata

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/segment/object"
)

// purgeSteps is how many scans can become due within one purge delay. Deletions that follow each
// other more closely share a scan, and the earlier ones wait a little longer.
const purgeSteps = 4

var errPurgeUnsafe = errors.New("this node is no longer sure that only its cluster uses the bucket")

// purge removes the keys of deleted partitions from the bucket. The metadata has no list of
// deletions, so it scans the cluster's prefixes and looks each one up in a state that the controller
// uploaded long enough ago. It holds at most two pages of keys.
type purge struct {
	aging   []agingState      // oldest first; at most purgeSteps+2
	deleted uint64            // partitions that the newest of those states has deleted
	aged    *cluster.Metadata // the newest state whose delay has passed, or nil
	scanAt  int64
	scan    *bucketJob // nil between scans
}

// agingState is an uploaded state whose deletions may not be carried out yet.
type agingState struct {
	state   *cluster.Metadata
	firstAt int64 // when the first of its new deletions was uploaded
	dueAt   int64
}

// reset stops a scan and starts all delays over.
func (p *purge) reset() {
	if p.scan != nil {
		p.scan.cancel()
	}
	*p = purge{}
}

// uploaded starts the delay for the deletions in a state that is now in the bucket.
func (p *purge) uploaded(r *remoteControl, state *cluster.Metadata) {
	now, delay := r.shard.Now, int64(r.shard.Options.Remote.PurgeDelay)
	p.age(now)
	if state.PartitionsDeleted() == p.deleted {
		return
	}
	p.deleted = state.PartitionsDeleted()
	if n := len(p.aging); n == 0 || now >= p.aging[n-1].firstAt+delay/purgeSteps {
		p.aging = append(p.aging, agingState{firstAt: now})
	}
	last := &p.aging[len(p.aging)-1]
	last.state, last.dueAt = state, now+delay
}

// age makes a scan due if a state's delay has passed.
func (p *purge) age(now int64) {
	for len(p.aging) > 0 && now >= p.aging[0].dueAt {
		p.aged, p.scanAt = p.aging[0].state, now
		p.aging = slices.Delete(p.aging, 0, 1)
	}
}

// start begins a scan if one is due. It is called after each check that has passed.
func (p *purge) start(r *remoteControl) {
	now, options := r.shard.Now, &r.shard.Options.Remote
	if p.age(now); p.aged == nil || p.scan != nil || now < p.scanAt || r.mayPurge() != nil {
		return
	}
	p.scanAt = now + int64(options.PurgeInterval)
	job, state := &bucketJob{shard: r.shard, mayDelete: r.mayPurge}, p.aged
	job.failed = func(err error) {
		r.shard.Ports.Log.Warn("cannot remove deleted partitions from the bucket; will try again", "error", err)
		p.scan, p.scanAt = nil, min(p.scanAt, r.shard.Now+int64(options.PurgeDelay/purgeSteps))
	}
	p.scan = job
	job.list(object.PartitionsPrefix(state.ClusterID()), true,
		func(prefixes []string, next func()) { purgeDeleted(job, state, prefixes, next) },
		func() { p.scan = nil })
}

// purgeDeleted empties the listed prefixes that belong to deleted partitions, and then calls done.
func purgeDeleted(job *bucketJob, state *cluster.Metadata, prefixes []string, done func()) {
	for i, prefix := range prefixes {
		id, ok := object.ParsePartitionKey(state.ClusterID(), prefix)
		if _, _, status := state.Partition(id); ok && status == cluster.PartitionDeleted {
			job.list(object.PartitionPrefix(state.ClusterID(), id), false, job.deleteAll,
				func() { purgeDeleted(job, state, prefixes[i+1:], done) })
			return
		}
	}
	done()
}

// mayPurge returns an error unless the controller's checks have been passing for a while. After an
// outage of the bucket, that gives the original of a clone the time to notice it.
func (r *remoteControl) mayPurge() error {
	options := &r.shard.Options.Remote
	if !r.ownsToken() || !r.shard.BucketUsable() ||
		r.shard.Now < r.sightAt+sightingIntervals*int64(options.CheckInterval) {
		return errPurgeUnsafe
	}
	return nil
}
