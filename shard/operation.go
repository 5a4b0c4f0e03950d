package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// listedMovesMax limits the moves in one response.
const listedMovesMax = 10_000

// alterCluster handles an operator's request to change nodes, replicas or the feature level.
func (a *admin) alterCluster(r *mail.Request, body *proto.AlterClusterRequest) *proto.Error {
	commands, moves, err := a.metadata.PlanOperation(body, a.machine.Options.Rules)
	if err != nil {
		return err
	}
	response := &proto.AlterClusterResponse{Moves: listMoves(moves)}
	switch {
	case body.ValidateOnly:
	case len(commands) > 0:
		c := newChange(a, r, commands[0], response, body.TimeoutMs)
		c.then = commands[1:]
		return a.submit(c)
	case len(moves) > 0:
		if err := a.metadata.Late(a.metadata.GuardOf(body)); err != nil {
			return err
		}
		a.member.transfer(moves[0].Partition(), moves[0].Successor)
	}
	a.machine.Reply(r, response)
	return nil
}

// describeCluster responds from local state, because it is needed most when there is no quorum.
func (a *admin) describeCluster(r *mail.Request, body *proto.DescribeClusterRequest) {
	m, rules := a.metadata, a.machine.Options.Rules
	controller, voters := rules.Node, []core.NodeID{rules.Node}
	if a.member != nil {
		controller, voters = a.member.group.Status().Leader, a.member.group.Members().Voters
	}
	response := &proto.DescribeClusterResponse{MetadataEpoch: m.Epoch(),
		Controller: uint32(controller), Level: uint16(m.FeatureLevel()), Balancing: m.Balancing()}
	for _, n := range m.Nodes() {
		if n.ID == rules.Node {
			n.Level = core.LevelNewest // a standalone broker does not register its level
		}
		response.Nodes = append(response.Nodes, proto.ClusterNode{NodeID: uint32(n.ID),
			State: nodeState(&n), Heard: rules.Up(n.ID), Voter: slices.Contains(voters, n.ID),
			LevelMax: uint16(n.Level), Leaders: uint32(n.Leaders), Replicas: uint32(n.Replicas)})
	}
	if a.member != nil {
		// a partly bootstrapped cluster must not look complete
		for _, id := range a.member.expected {
			response.Nodes = append(response.Nodes,
				proto.ClusterNode{NodeID: uint32(id), State: proto.NodeStateActive})
		}
	}
	if body.Moves {
		response.Moves = listMoves(m.Pending(rules.Up))
	}
	a.machine.Reply(r, response)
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
			Leader: uint32(m.Leader), NextLeader: uint32(m.Successor),
			Replicas:     core.AppendNodeIDs(nil, m.Voters),
			NextReplicas: core.AppendNodeIDs(nil, m.To)})
	}
	return list
}

// down reports whether another node has not been heard from recently.
func (m *member) down(node core.NodeID) bool {
	at, heard := m.heard[node]
	return !heard || m.admin.machine.Now-at >= int64(spreadWaitMax)
}

// describeReplicas responds with the lag of each of a partition's followers.
func (p *partition) describeReplicas(r *mail.Request) {
	answer := &proto.PartitionReplicas{Served: true, LeaderEpoch: int32(p.LeaderEpoch()),
		SizeBytes: uint64(max(0, p.Log.SizeBytes()))}
	for _, f := range p.Replica.Followers() {
		answer.Followers = append(answer.Followers, proto.FollowerLag{NodeID: uint32(f.Node),
			Voter: f.Voter, InSync: f.InSync, LagRecords: uint64(f.LagRecords),
			LagBytes: uint64(f.LagBytes), LagMs: uint64(time.Duration(f.LagNanos).Milliseconds())})
	}
	p.machine.Reply(r, answer)
}
