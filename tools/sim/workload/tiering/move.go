package tiering

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// distrustTime is how long elections distrust a copied data directory, as in a real broker.
const distrustTime = 300e9

// moveToNewDisks moves every node of a cluster to a copy of its data directory.
func (r *Run) moveToNewDisks() {
	if r.recoverFully(); r.Failed != nil || !r.Clustered {
		return
	}
	r.Count(eventMovedDisks)
	MoveNodes(r.World, r.Settled)
}

// MoveNodes restarts the nodes on copies of their data directories, one at a time. The seed decides the order,
// the pace and whether the bucket is down meanwhile. After each node, it waits until unhealthy returns "".
// The cluster must accept every copy, and must not fence itself.
func MoveNodes(w *world.World, unhealthy func() string) {
	nodes := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *world.Node) bool { return n.Leaves })
	if len(nodes) < 3 { // a smaller cluster has no node that is safe to stop
		return
	}
	copies := map[*world.Node]bool{}
	w.OnStart = append(w.OnStart, func(n *world.Node, o *loop.StepOptions) {
		if copies[n] {
			o.AdoptCopy = func() { delete(copies, n) }
			o.Cluster.DistrustUntil = n.Monotonic() + distrustTime
		}
	})
	reject := w.Bucket.Reject
	if w.Chance(2) {
		w.Bucket.Reject = func(core.BucketOpKind) error { return core.ErrBucketDenied }
	}
	w.Random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	w.Await(world.HealTime, unhealthy)
	for _, n := range nodes {
		n.KeptDown = true
		n.HandOver()
		w.Await(world.HealTime, func() string {
			if n.State != world.NodeDown {
				return n.String() + " does not stop"
			}
			return ""
		})
		w.Sleep(w.Between(0, world.Pick[int64](w, 10e6, 1e9)))
		copies[n], n.KeptDown = true, false
		w.Await(world.HealTime, unhealthy)
		w.Sleep(world.Pick(w, 0, 0, w.Between(0, 1e9)))
	}
	w.Bucket.Reject = reject
	w.Await(world.HealTime, func() string {
		for _, n := range nodes {
			if n.State == world.NodeUp && n.Step.RemoteStatus.Load().Mode == port.RemoteFenced {
				w.Fail("%v is fenced, although the nodes have moved to new disks one at a time", n)
			}
			if copies[n] || n.State != world.NodeUp || !n.Step.BucketUsable() {
				return n.String() + " does not use the bucket after its move"
			}
		}
		return ""
	})
}
