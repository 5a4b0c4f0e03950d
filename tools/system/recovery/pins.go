package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// spread assigns two replicas to each partition of the events topic. A list of all nodes would not be a pin.
var spread = [][]int32{{1, 2}, {2, 3}, {3, 1}}

func pinName(partition int) string { return fmt.Sprint("pin of partition ", partition) }

func (a *application) pin(partition int) *fact { return a.facts.get(pinName(partition)) }

// reassign moves a partition of the events topic. That replaces its pin, but never creates one.
func (a *application) reassign(r *rand.Rand) bool {
	if !a.has("cluster") {
		return false
	}
	partition, first := r.IntN(eventPartitions), r.Int32N(nodes)
	to := []int32{1 + first, 1 + (first+1+r.Int32N(2))%nodes}
	if pin := a.pin(partition); pin.is(absent) {
		to = to[:1]
	} else {
		pin.set(fmt.Sprint(to))
	}
	a.requestReassignment(a.eventsTopic(), partition, to)
	a.awaitReplicas(partition, to)
	return true
}

func (a *application) awaitReplicas(partition int, want []int32) {
	a.await("stuck reassignment", func() error {
		got := a.kafkaPartition(a.eventsTopic(), partition).Replicas
		return process.Want(slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))),
			"partition %d is on the nodes %v, want %v", partition, got, want)
	})
	a.await("stuck reassignment", func() error {
		moves := must(a.admin.DescribeCluster(a.ctx)).Moves
		return process.Want(!slices.ContainsFunc(moves, func(m pulsemq.Move) bool { return m.Topic == a.eventsTopic() }),
			"these moves remain: %+v", moves)
	})
}

// observePins finds the pins by their effect. Kafka's metadata lists a pinned partition's replicas in the assigned
// order, and any other partition's leader first. A leader transfer therefore shows the difference.
func (a *application) observePins(found observed) {
	topic := a.eventsTopic()
	for partition := range eventPartitions {
		var before []int32
		a.await("stuck transfer", func() error {
			p := a.kafkaPartition(topic, partition)
			switch {
			case p.Leader <= 0:
				return process.Want(false, "partition %d has no leader", partition)
			case p.Leader != p.Replicas[0]:
				found.add(pinName(partition), fmt.Sprint(p.Replicas))
				return nil
			case len(p.Replicas) == 1, before != nil && p.Leader != before[0]:
				return nil
			}
			// The cluster attempts a transfer only once, and may move the leader back to its preferred node.
			before = p.Replicas
			_, err := a.admin.AlterCluster(a.ctx, pulsemq.TransferLeader(topic, uint32(partition), uint32(p.Replicas[1])))
			if errors.Is(err, pulsemq.ErrInvalidRequest) {
				err = nil
			}
			check(err)
			return process.Want(false, "node %d still leads partition %d", p.Leader, partition)
		})
	}
}

// defaultRacks lists every node's rack, so that the node of an outage still has leaders to lose.
const defaultRacks = "rack-1,rack-2,rack-3"

func (n *broker) canPreferRacks() bool { return len(n.Nodes) > 1 && !n.before07() }

// leaderRacks is the main topic's own preference, or else the cluster's default.
func (a *application) leaderRacks() *fact { return a.setting(a.name, "leader.racks") }

// dropPreferences drops the preferred racks and the pins, on the routes that lead to a new cluster.
func (a *application) dropPreferences() {
	a.leaderRacks().set("")
	a.leaderRacks().protect()
	for partition := range eventPartitions {
		a.pin(partition).set(absent)
		a.pin(partition).protect()
	}
}
