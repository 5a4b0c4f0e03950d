package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// stopCheckEvery is the least time between two checks for the can-stop probe, which needs no
// authentication. It is also how long a check waits for the leaders.
const stopCheckEvery = 500 * time.Millisecond

// checkStop finds out whether this node is safe to stop, if the probe has asked.
func (m *member) checkStop() {
	machine := m.admin.machine
	probes := machine.Options.Cluster.Probes
	if !m.admin.ready || machine.Now < m.stopCheckAt || !probes.TakeStopRequest() {
		return
	}
	m.stopCheckAt = machine.Now + int64(stopCheckEvery)
	machine.gatherLagging(stopCheckEvery, func(lagging mail.Lagging, complete bool) {
		rules := machine.Options.Rules
		check, voters := new(core.StopCheck), m.group.Members().Voters
		check.Quorum(m.group.Status().Leader != 0 && m.stale == "", slices.Contains(voters, rules.Node),
			len(voters), othersUp(rules, voters, nil))
		checkPartitions(check, m.admin.metadata, rules, lagging)
		if !complete {
			check.Problems = append(check.Problems, "some leaders have not reported which replicas are in sync")
			check.Temporary = true
		}
		probes.SetStopCheck(check)
	})
}

// checkPartitions adds the partitions that have a replica on this node. Without a working leader,
// none of a partition's replicas is known to be in sync.
func checkPartitions(check *core.StopCheck, m *cluster.Metadata, rules cluster.Rules,
	lagging mail.Lagging) {
	m.Appointments(func(topic *core.Topic, id core.PartitionID, a *cluster.Appointment) bool {
		if slices.Contains(a.Voters, rules.Node) {
			left := 0
			if a.Active && rules.Up(a.Leader) {
				left = othersUp(rules, a.Voters, lagging[id])
			}
			_, number, _ := m.Partition(id)
			check.Partition(topic.Name, uint32(number), len(a.Voters), left)
		}
		return true
	})
	check.Finish()
}

// othersUp counts the nodes that are up, except for this one and those that lag.
func othersUp(rules cluster.Rules, nodes, lagging []core.NodeID) (count int) {
	for _, node := range nodes {
		if node != rules.Node && rules.Up(node) && !slices.Contains(lagging, node) {
			count++
		}
	}
	return count
}
