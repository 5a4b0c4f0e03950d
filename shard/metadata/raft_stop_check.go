package metadata

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// stopCheckInterval is the minimum time between two checks of whether this node is safe to stop.
// The checks are rate limited because the can-stop probe needs no authentication. It is also how
// long a check waits for the partition leaders to respond.
const stopCheckInterval = 500 * time.Millisecond

// checkStop determines whether this node is safe to stop. It does so only if the can-stop probe has
// requested a check.
func (rn *raftNode) checkStop() {
	probes := rn.shard.Options.Cluster.Probes
	if !rn.service.ready || rn.shard.Now < rn.stopCheckAt || !probes.TakeStopRequest() {
		return
	}
	rn.stopCheckAt = rn.shard.Now + int64(stopCheckInterval)
	rn.service.host.GatherLagging(stopCheckInterval, func(lagging mail.Lagging, complete bool) {
		rules := rn.shard.Options.Rules
		check, voters := new(core.StopCheck), rn.group.Members().Voters
		check.Quorum(rn.group.Status().Leader != 0 && rn.stale == "", slices.Contains(voters, rules.Node),
			len(voters), othersUp(rules, voters, lagging, core.MetadataPartition))
		checkPartitions(check, rn.service.state, rules, lagging)
		if !complete {
			check.Problems = append(check.Problems, "some leaders have not reported which replicas are in sync")
			check.Temporary = true
		}
		probes.SetStopCheck(check)
	})
}

// checkPartitions adds the partitions that have a replica on this node. Without a working leader,
// none of a partition's replicas is known to be in sync.
func checkPartitions(check *core.StopCheck, state *cluster.Metadata, rules cluster.Rules,
	lagging mail.Lagging) {
	state.LeaderAssignments(func(topic *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if slices.Contains(a.Voters, rules.Node) {
			left := 0
			if a.Active && rules.Up(a.Leader) {
				left = othersUp(rules, a.Voters, lagging, id)
			}
			_, number, _ := state.Partition(id)
			check.Partition(topic.Name, uint32(number), len(a.Voters), left)
		}
		return true
	})
	check.Finish()
}

// othersUp counts the nodes that are up, except for this one, those that are shutting down, and those that lag in a partition.
func othersUp(rules cluster.Rules, nodes []core.NodeID, lagging mail.Lagging, id core.PartitionID) (count int) {
	stopping := lagging[core.MetadataPartition]
	for _, node := range nodes {
		if node != rules.Node && rules.Up(node) && !slices.Contains(stopping, node) && !slices.Contains(lagging[id], node) {
			count++
		}
	}
	return count
}
