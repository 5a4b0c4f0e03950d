package cluster

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// PlanOperation validates an operator's request. It returns the commands that carry it out, or none if
// nothing needs to change. A leader transfer has no command either: it is a single move, which the
// partition's leader performs. Abandoning nodes has both commands and moves. For the moves of the other
// operations, call Preview.
func (m *Metadata) PlanOperation(r *proto.AlterClusterRequest, rules Rules) ([]Command, []Move,
	*proto.Error) {
	switch r.Action {
	case proto.ClusterActionAbandon:
		return m.planAbandon(r.Replicas, rules)
	case proto.ClusterActionTransferLeader:
		moves, err := m.planTransfer(r, rules)
		return nil, moves, err
	}
	command, err := m.planOperation(r, rules)
	if command == nil || err != nil {
		return nil, nil, err
	}
	if err := m.Fits(command); err != nil {
		return nil, nil, err
	}
	if _, err := m.Clone().Apply(command); err != nil {
		return nil, nil, err
	}
	return []Command{command}, nil, nil
}

// Preview lists the moves that would be pending after a command.
func (m *Metadata) Preview(command Command, c Conditions) Outlook {
	after := m.Clone()
	if _, err := after.Apply(command); err != nil {
		return Outlook{}
	}
	o := after.Pending(c)
	if after.balancing && len(o.Moves) == 0 {
		o.Moves = after.Exchanges(c)
	}
	if replace, ok := command.(*NodeReplace); ok {
		o.Moves = append(o.Moves, after.replicasToRecopy(replace.Node, o.Moves)...)
	}
	return o
}

// replicasToRecopy lists the replicas that stay on a node and must be copied to its next data
// directory.
func (m *Metadata) replicasToRecopy(node core.NodeID, moves []Move) (list []Move) {
	moved := map[core.PartitionID]bool{}
	for _, move := range moves {
		if !slices.Contains(move.To, node) {
			moved[move.Partition()] = true
		}
	}
	m.LeaderAssignments(func(topic *core.Topic, id core.PartitionID, a *LeaderAssignment) bool {
		if at := slices.Index(a.Voters, node); at >= 0 && !moved[id] {
			_, number, _ := m.Partition(id)
			move := Move{Topic: topic, Number: number, LeaderAssignment: *a, To: a.Voters}
			move.Voters = slices.Delete(slices.Clone(a.Voters), at, at+1)
			list = append(list, move)
		}
		return true
	})
	return list
}

// Pending lists the replica and leader moves that admin commands still require.
func (m *Metadata) Pending(c Conditions) Outlook {
	o := m.Moves(c)
	o.Moves = append(o.Moves, m.Transfers(c, m.balancing)...)
	return o
}

func (m *Metadata) planOperation(r *proto.AlterClusterRequest, rules Rules) (Command,
	*proto.Error) {
	node := core.NodeID(r.NodeID)
	switch r.Action {
	case proto.ClusterActionFinalizeLevel:
		return m.planFinalize(core.Level(r.Level))
	case proto.ClusterActionSetFactor:
		return m.planFactor(r)
	case proto.ClusterActionMoveReplicas:
		return m.planMove(r, rules)
	}
	if !m.Clustered() && r.Action.Valid() {
		return nil, proto.CodeInvalidRequest.Errorf(
			"%v needs a cluster, but this broker is standalone: see cluster.listen", r.Action)
	}
	switch r.Action {
	case proto.ClusterActionBalance:
		return &BalanceSet{On: true}, nil
	case proto.ClusterActionDrain, proto.ClusterActionUndrain:
		return &NodeDrain{Node: node, Drain: r.Action == proto.ClusterActionDrain}, nil
	case proto.ClusterActionStartMaintenance, proto.ClusterActionEndMaintenance:
		return &NodeMaintenance{Node: node, On: r.Action == proto.ClusterActionStartMaintenance}, nil
	case proto.ClusterActionPreferRacks:
		return m.planLeaderRacks(r.LeaderRacks)
	case proto.ClusterActionUnpin:
		return m.planUnpin(r.Topic)
	case proto.ClusterActionDecommission:
		return &NodeDecommission{Node: node}, m.checkRemovable(node, rules)
	case proto.ClusterActionReplace:
		if m.Node(node) != nil && rules.Up(node) {
			return nil, proto.CodeInvalidRequest.Errorf(
				"node %d is up: only a node that is down can be replaced; stop it first", node)
		}
		return &NodeReplace{Node: node, DirectoryID: NextDirectory}, m.checkRemovable(node, rules)
	}
	return nil, proto.CodeInvalidRequest.Errorf("invalid action %d: must be 0 to %d",
		uint8(r.Action),
		uint8(proto.ClusterActionUnpin))
}

// checkRemovable returns an error if a partition would have no majority without the node.
func (m *Metadata) checkRemovable(node core.NodeID, rules Rules) (err *proto.Error) {
	m.LeaderAssignments(func(topic *core.Topic, _ core.PartitionID, a *LeaderAssignment) bool {
		if !slices.Contains(a.Voters, node) {
			return true
		}
		if down := slices.DeleteFunc(slices.Clone(a.Voters),
			rules.Up); 2*len(down) >= len(a.Voters) {
			err = proto.CodeInvalidRequest.Errorf(
				"node %d cannot be removed or replaced: a partition of topic %s has no majority of replicas to copy from (replicas: %v; down: %v). Restart the nodes that are down with their data, or see pulsectl cluster abandon",
				node, core.Quote(topic.Name), a.Voters, down)
		}
		return err == nil
	})
	return err
}

func (m *Metadata) planFinalize(level core.Level) (Command, *proto.Error) {
	switch finalized := m.FeatureLevel(); {
	case level == finalized:
		return nil, nil
	case level < finalized || level > core.LevelNewest:
		return nil, proto.CodeInvalidRequest.Errorf(
			"invalid feature level %d: must be from %d (the finalized level) to %d (the newest that this broker supports)",
			level, finalized, core.LevelNewest)
	}
	return &FeatureFinalize{Level: level}, nil
}

func (m *Metadata) planFactor(r *proto.AlterClusterRequest) (Command, *proto.Error) {
	topic, err := m.topicNamed(r.Topic, core.TopicID{})
	switch {
	case err != nil:
		return nil, err
	case r.Factor == 0:
		return nil, proto.CodeInvalidReplicationFactor.Errorf("a topic must have at least one replica")
	case int(r.Factor) == topic.Replicas && !m.Clustered():
		return nil, nil
	}
	return &FactorSet{Topic: topic.ID, Replicas: r.Factor}, m.factorAllowed(topic.Name, r.Factor)
}

func (m *Metadata) planMove(r *proto.AlterClusterRequest, rules Rules) (Command, *proto.Error) {
	move, err := m.partitionNamed(r)
	if err != nil {
		return nil, err
	}
	if desired := m.DesiredReplicas(move.Topic); len(r.Replicas) != desired {
		return nil, proto.CodeInvalidReplicationFactor.Errorf(
			"%d nodes given, but topic %s has %d replicas: list one node per replica, or change the count with pulsectl topic alter --replicas",
			len(r.Replicas), core.Quote(r.Topic), desired)
	}
	p := m.planner(rules.Conditions())
	p.reserveRunning()
	usage := p.usage(move.Partition(), &move.LeaderAssignment)
	var target []core.NodeID
	for _, id := range r.Replicas {
		node := core.NodeID(id)
		if slices.Contains(target, node) {
			return nil, proto.CodeInvalidRequest.Errorf(
				"node %d is listed twice: each replica needs its own node", node)
		}
		if target = append(target, node); slices.Contains(move.Voters, node) {
			continue
		}
		if err := m.available(node, rules); err != nil {
			return nil, err
		}
		if n := m.Node(node); !n.acceptsReplica() {
			return nil, proto.CodeInvalidRequest.Errorf("node %d has reached its limit of %d replicas",
				node, n.Replicas)
		}
		if n := &p.nodes[p.at(node)]; !slices.Contains(move.Target, node) && !n.fits(usage, requested) {
			return nil, proto.CodeInvalidRequest.Errorf("partition %d of topic %s doesn't fit: %s; make room, or choose another node",
				r.Partition, core.Quote(r.Topic), n.shortage(node, usage, requested))
		}
	}
	if m.pin(move.Partition()) != nil {
		return &PartitionRepin{move.Partition(), target}, nil
	}
	// If the request has a guard (see guard.go), write the command even if it changes nothing. It
	// may cancel an earlier move command that is still in flight.
	if slices.Sort(target); move.Target == nil && slices.Equal(target, move.Voters) &&
		m.GuardOf(r) == nil {
		return nil, nil
	}
	return &PartitionsPlan{Items: []Plan{{move.Partition(), target}}}, nil
}

func (m *Metadata) planTransfer(r *proto.AlterClusterRequest, rules Rules) ([]Move, *proto.Error) {
	move, err := m.partitionNamed(r)
	move.To, move.Transferee = move.Voters, core.NodeID(r.NodeID)
	switch {
	case err != nil || move.Transferee == move.Leader:
		return nil, err
	case !slices.Contains(move.Voters, move.Transferee):
		return nil, proto.CodeInvalidRequest.Errorf(
			"node %d has no replica of partition %d of topic %s: the leader must be one of %v",
			r.NodeID, r.Partition, core.Quote(r.Topic), move.Voters)
	case rules.Slow != nil && rules.Slow(move.Transferee):
		return nil, proto.CodeInvalidRequest.Errorf(
			"node %d is too slow to lead: fix the cause that pulsectl health shows, or choose another node", r.NodeID)
	}
	return []Move{move}, cmp.Or(m.available(move.Transferee, rules), m.checkMayLead(move.Transferee))
}

// partitionNamed finds the partition that a request names, including those of internal topics.
func (m *Metadata) partitionNamed(r *proto.AlterClusterRequest) (Move, *proto.Error) {
	topic, ok := m.byName.get(r.Topic)
	if !ok {
		return Move{}, topicUnknown(r.Topic, core.TopicID{})
	}
	if count := uint64(len(topic.Partitions)); uint64(r.Partition) >= count {
		return Move{}, withLimit(count, proto.CodeInvalidPartition.Errorf(
			"partition %d of topic %s does not exist: the topic has partitions 0 to %d",
			r.Partition,
			core.Quote(r.Topic), count-1))
	}
	return Move{Topic: topic, Number: core.PartitionNumber(r.Partition),
		LeaderAssignment: m.leaderAssignment(&topic.Partitions[r.Partition])}, nil
}

// available returns an error if a node cannot accept replicas or leaderships.
func (m *Metadata) available(node core.NodeID, rules Rules) *proto.Error {
	switch n := m.Node(node); {
	case n == nil:
		return proto.CodeInvalidRequest.Errorf("there is no node with ID %d", node)
	case !rules.Up(node):
		return proto.CodeInvalidRequest.Errorf("node %d is down: start it, or choose another node",
			node)
	case n.IsLeaving():
		return proto.CodeInvalidRequest.Errorf(
			"node %d is being drained: undo the drain (pulsectl cluster drain %d --undo), or choose another node",
			node, node)
	}
	return nil
}
