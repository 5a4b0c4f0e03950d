package tiering

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// abandonTurn is the seed, modulo 8, of the runs in which a cluster abandons a partition.
const abandonTurn = 5

// abandonFaults are the faults while a node is abandoned. They move no replicas.
var abandonFaults = []string{"kill", "stop", "power", "split", "pause"}

// abandonPartition destroys the node that has a partition's only replica, and abandons that node during
// faults. The partition must continue from its restore point, however long the bucket is unavailable.
func (r *Run) abandonPartition() {
	if !r.wasCluster || r.Plan.Flips { // the node might have the last intact copy of another partition
		return
	}
	r.recoverFully()
	p, producer := r.addLonePartition()
	r.Sleep(r.Between(300e6, 1200e6))
	p.protected.end = p.End
	r.Sleep(lossBound)
	r.Once(client.AtRest, func() {})
	if r.Await(world.HealTime, r.Changed); r.Failed != nil {
		return
	}
	ahead := p.readToEnd()
	ahead.Disconnect()
	voters := r.NewestView().TopicByName(p.Topic.Name).Partitions[0].Voters
	if len(voters) != 1 { // the controller is moving it
		return
	}
	lost := r.Nodes[voters[0]-1]
	lost.KeptDown, producer.Stopped = true, true
	lost.Kill()
	producer.Disconnect()
	// A restore point that arrived after the install would rightly fence the partition.
	r.Sleep(100e6)
	r.Await(world.HealTime, func() string { return r.pendingUnder(p.id) })
	lostEnd := p.End // it includes all that the node has uploaded
	p.expectRestore(p.pointEnd(r.clusterID))

	r.faults.Enable(abandonFaults, 1)
	r.runFaults(0)
	r.After(1e9, func() { r.Bucket.Interrupt(nil) })
	r.Changes++
	r.After(r.Between(1200e6, 2500e6), func() {
		r.Changes--
		r.Heal()
	})
	r.faults.Abandon([]*world.Node{lost}, slices.DeleteFunc(slices.Clone(r.Nodes), func(n *world.Node) bool { return n == lost || n.Leaves }))
	if r.Failed != nil {
		return
	}
	if p.auditRestored(); p.End > 0 {
		r.Count(eventRefill)
	}
	r.checkTruncation(ahead)
	// A sweep spares the lost node's last objects until the remote end has passed them.
	r.NewProducer(p.History)
	r.Await(world.HealTime, func() string {
		if p.End < lostEnd {
			return fmt.Sprintf("%v has grown to %d of %d; last error: %v", p.History, p.End, lostEnd, p.LastError)
		}
		return ""
	})
}

// addLonePartition creates a topic with one partition and one replica, and starts its producer.
func (r *Run) addLonePartition() (*tieredPartition, *client.Producer) {
	t := r.newTieredTopic(1, nil)
	if t.Factor, t.plain = 1, true; r.Chance(3) {
		t.compact()
	}
	r.Create(t.Topic, func() {})
	r.Await(world.HealTime, r.Changed)
	r.learnIDs()
	return t.logs[0], r.NewProducer(t.Partitions[0])
}

// pendingUnder describes a put or delete of a partition's key that has yet to take effect.
func (r *Run) pendingUnder(id core.PartitionID) string {
	for _, c := range r.Bucket.Pending {
		if dir, _, ok := r.contents.locate(c.Key); ok && dir.partition == id {
			return c.Key + " is still being changed"
		}
	}
	return ""
}
