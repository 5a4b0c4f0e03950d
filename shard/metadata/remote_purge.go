package metadata

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// purgeSteps is how many scans can become due within one purge delay. Deletions that follow each
// other more closely share a scan, and the earlier ones wait a little longer.
const purgeSteps = 4

var errPurgeUnsafe = errors.New("this node is no longer sure that only its cluster uses the bucket")

// purge removes the keys of deleted partitions from the bucket. The metadata has no list of
// deletions, so it scans the cluster's prefixes and looks each one up in a state that was uploaded long
// enough ago. It holds at most two pages of keys.
//
// Only the controller scans, but every node counts the delay, so a new controller doesn't start over.
type purge struct {
	aging  []agingState // oldest first; at most purgeSteps+2
	newest uint64       // the epoch of the last upload that was added to aging
	aged   agingState   // the newest one whose delay has passed, or zero
	scanAt int64
	scan   *bucketJob // nil between scans
}

// agingState is an uploaded state whose deletions may not be carried out yet.
type agingState struct {
	state    *cluster.Metadata
	uploaded uint64 // the epoch of its snapshot
	firstAt  int64  // when the first of its new changes was uploaded
	dueAt    int64
}

func (s *agingState) partitionsDeleted() uint64 {
	if s.state == nil {
		return 0
	}
	return s.state.PartitionsDeleted()
}

// reset stops a scan and starts all delays over.
func (p *purge) reset() {
	p.stopScan()
	*p = purge{}
}

func (p *purge) stopScan() {
	if p.scan != nil {
		p.scan.cancel()
		p.scan, p.scanAt = nil, 0
	}
}

// uploaded starts the delay for a state whose changes are now in the bucket.
func (p *purge) uploaded(r *remoteControl, state *cluster.Metadata, epoch uint64) {
	if epoch <= p.newest || r.service.state.Remote().Mode != cluster.RemoteActive {
		return
	}
	now, delay := r.shard.Now, int64(r.shard.Options.Remote.PurgeDelay)
	p.age(now)
	if n := len(p.aging); n == 0 || now >= p.aging[n-1].firstAt+delay/purgeSteps {
		p.aging = append(p.aging, agingState{firstAt: now})
	}
	last := &p.aging[len(p.aging)-1]
	last.state, last.uploaded, last.dueAt, p.newest = state, epoch, now+delay, epoch
}

// age makes a scan due if the delay of a new deletion has passed.
func (p *purge) age(now int64) {
	for len(p.aging) > 0 && now >= p.aging[0].dueAt {
		if p.aging[0].partitionsDeleted() != p.aged.partitionsDeleted() {
			p.scanAt = now
		}
		p.aged = p.aging[0]
		p.aging = slices.Delete(p.aging, 0, 1)
	}
}

// busy reports whether a scan is running or due.
func (p *purge) busy(now int64) bool {
	p.age(now)
	return p.scan != nil || p.aged.partitionsDeleted() > 0 && now >= p.scanAt
}

// start begins a scan if one is due. It is called after each check that has passed.
func (p *purge) start(r *remoteControl) {
	now, options := r.shard.Now, &r.shard.Options.Remote
	if !p.busy(now) || p.scan != nil || r.mayPurge() != nil {
		return
	}
	p.scanAt = now + int64(options.PurgeInterval)
	job, state := &bucketJob{shard: r.shard, mayDelete: r.mayPurge}, p.aged.state
	job.failed = func(err error) {
		r.shard.Ports.Log.Warn("cannot remove deleted partitions from the bucket; will try again", "error", err)
		p.scan, p.scanAt = nil, min(p.scanAt, r.shard.Now+int64(options.PurgeDelay/purgeSteps))
	}
	p.scan = job
	job.list(object.PartitionsPrefix(state.ClusterID()), true,
		func(prefixes []core.BucketKey, next func()) { r.purgeDeleted(job, state, prefixes, next) },
		func() { p.scan = nil })
}

// purgeDeleted purges the listed prefixes that belong to deleted partitions, and then calls done.
func (r *remoteControl) purgeDeleted(job *bucketJob, state *cluster.Metadata, prefixes []core.BucketKey, done func()) {
	for i, prefix := range prefixes {
		id, ok := object.ParsePartitionKey(state.ClusterID(), prefix.Key)
		if _, _, status := state.Partition(id); ok && status == cluster.PartitionDeleted {
			r.purgePartition(job, id, func() { r.purgeDeleted(job, state, prefixes[i+1:], done) })
			return
		}
	}
	done()
}

// purgePartition deletes a partition's keys unless they are held, and then calls done.
func (r *remoteControl) purgePartition(job *bucketJob, id core.PartitionID, done func()) {
	var held object.Held
	deletePage := func(page []core.BucketKey, next func()) {
		var keys []string
		for _, k := range page {
			if name, isData := object.ParseDataKey(r.status.ClusterID, id, k.Key); !held.All && !(isData && held.Has(name)) {
				keys = append(keys, k.Key)
			}
		}
		job.deleteAll(keys, next)
	}
	port.ReadHeld(job.listAll, r.status.Holds, id, &held, func() {
		job.listAll(object.PartitionPrefix(r.status.ClusterID, id), deletePage, done)
	})
}

// mayPurge returns an error unless the controller's checks have been passing for a while. After an
// outage of the bucket, that gives the original of a clone the time to notice it.
func (r *remoteControl) mayPurge() error {
	if !r.ownsToken() || !r.shard.BucketUsable() || !r.seenRecently() || r.shard.Now < r.sightAt+r.sightingTime() {
		return errPurgeUnsafe
	}
	return nil
}
