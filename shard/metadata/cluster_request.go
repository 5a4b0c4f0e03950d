package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// listedMovesMax limits the moves in one response.
const listedMovesMax = 10_000

// alterCluster handles an operator's request to change nodes, replicas or the feature level.
func (s *Service) alterCluster(r *mail.Request, body *proto.AlterClusterRequest) *proto.Error {
	commands, moves, err := s.state.PlanOperation(body, s.shard.Options.Rules)
	if err != nil {
		return err
	}
	if len(commands) != 1 {
		return s.startOperation(r, body, commands, moves, &proto.AlterClusterResponse{Moves: listMoves(moves)})
	}
	request := *r
	s.withOutlook(commands[0], func(moves []proto.PartitionMove, blocked []proto.BlockedMove) {
		err := port.ErrShuttingDown
		if !s.shard.Stopping {
			err = s.startOperation(&request, body, commands, nil, &proto.AlterClusterResponse{Moves: moves, Blocked: blocked})
		}
		if err != nil {
			s.shard.Reject(&request, err)
		}
	})
	return nil
}

// startOperation submits an operation's commands or its leader transfer, unless it is a dry run.
func (s *Service) startOperation(r *mail.Request, body *proto.AlterClusterRequest, commands []cluster.Command,
	moves []cluster.Move, response *proto.AlterClusterResponse) *proto.Error {
	switch {
	case body.ValidateOnly:
	case len(commands) > 0:
		c := newChange(s, r, commands[0], response, body.TimeoutMs)
		c.followUps = commands[1:]
		return s.submit(c)
	case len(moves) > 0:
		if err := s.state.CheckGuard(s.state.GuardOf(body)); err != nil {
			return err
		}
		s.decider.transferLeadership(moves[0].Partition(), moves[0].Transferee)
	}
	s.shard.Reply(r, response)
	return nil
}

// describeCluster responds from local state, because it is needed most when there is no quorum.
func (s *Service) describeCluster(r *mail.Request, body *proto.DescribeClusterRequest) {
	m, rules := s.state, s.shard.Options.Rules
	controller, voters, expected := s.decider.quorum()
	response := &proto.DescribeClusterResponse{MetadataEpoch: m.Epoch(),
		Controller: uint32(controller), Level: uint16(m.FeatureLevel()), Balancing: m.Balancing(),
		LeaderRacks: m.Defaults().LeaderRacks}
	lacking := m.MissingListeners()
	for _, n := range m.Nodes() {
		if n.ID == rules.Node {
			n.Level = core.LevelNewest // a standalone broker does not register its level
		}
		response.Nodes = append(response.Nodes, proto.ClusterNode{NodeID: uint32(n.ID),
			State: nodeState(&n), Heard: rules.Up(n.ID), Voter: slices.Contains(voters, n.ID),
			LevelMax: uint16(n.Level), Leaders: uint32(n.Leaders), Replicas: uint32(n.Replicas),
			Maintenance: n.Maintenance, MissingListener: lacking[n.ID], Slow: s.decider.isSlow(n.ID)})
	}
	for _, id := range expected { // a partly bootstrapped cluster must not look complete
		response.Nodes = append(response.Nodes,
			proto.ClusterNode{NodeID: uint32(id), State: proto.NodeStateActive})
	}
	if !body.Moves {
		s.shard.Reply(r, response)
		return
	}
	request := *r
	s.withOutlook(nil, func(moves []proto.PartitionMove, blocked []proto.BlockedMove) {
		response.Moves, response.Blocked = moves, blocked
		s.shard.Reply(&request, response)
	})
}

func nodeState(n *cluster.Node) proto.NodeState {
	switch {
	case n.Decommissioning:
		return proto.NodeStateDecommissioning
	case n.Vacant():
		return proto.NodeStateVacant
	case n.Replacement != [16]byte{}:
		return proto.NodeStateReplacing
	case n.Draining:
		return proto.NodeStateDraining
	}
	return proto.NodeStateActive
}

func listMoves(moves []cluster.Move) (list []proto.PartitionMove) {
	for _, m := range moves[:min(len(moves), listedMovesMax)] {
		list = append(list, proto.PartitionMove{Topic: m.Topic.Name, Partition: uint32(m.Number),
			Leader: uint32(m.Leader), NextLeader: uint32(m.Transferee),
			Replicas:     core.AppendNodeIDs(nil, m.Voters),
			NextReplicas: core.AppendNodeIDs(nil, m.To)})
	}
	return list
}
