package cluster

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// An operator can force recovery after a majority is permanently lost (ADR 14). The lost nodes may
// have issued epochs and IDs that clients still remember, so numbering resumes after a gap.
const (
	leaderEpochGap = core.LeaderEpochGap
	metadataGap    = 1 << 20
	producerIDGap  = 1 << 32

	// Producer IDs also move ahead with the clock, by producerIDsPerSecond since producerIDsSince
	// (2026-01-01). The clock moves them no further than producerIDsByClockMax, which takes 31
	// years, so they never reach the IDs of transactional producers.
	producerIDsPerSecond  = 1 << 22
	producerIDsByClockMax = core.TransactionalProducerMin - 1<<48
	producerIDsSince      = 1_767_225_600
)

// SkipAhead skips the epochs and IDs that a lost majority may have issued. The next producer ID
// also depends on the current time, so two nodes that are force-recovered from the same metadata at
// different times issue different producer IDs.
func (m *Metadata) SkipAhead(now time.Time) {
	if newest := m.remote.Newest(); newest.Token != 0 {
		// End the newest token's epochs here. A later snapshot from the lost majority then fences the
		// cluster, which would otherwise delete the topics that it doesn't know from the bucket.
		m.remote.addToken(max(1, newest.Token+1), m.epoch+1)
	}
	m.epoch += metadataGap
	m.ids.next += metadataGap
	m.producerNext = max(m.producerNext+producerIDGap,
		min(core.ProducerID(now.Unix()-producerIDsSince)*producerIDsPerSecond, producerIDsByClockMax))
	m.view = nil
}

// SkippedSinceUpload reports whether SkipAhead has run since the newest upload to the bucket.
func (m *Metadata) SkippedSinceUpload() bool { return m.epoch >= m.remote.Uploaded+metadataGap }

// planAbandon plans to give up the data directories of the given nodes, even if some partitions
// lose their majority as a result. It returns a move for each such partition. The returned commands
// must be applied in order. If only some of them get applied, repeating the request plans the rest.
func (m *Metadata) planAbandon(nodes []uint32, rules Rules) ([]Command, []Move, *proto.Error) {
	lost, err := m.lostNodes(nodes, rules)
	if err != nil {
		return nil, nil, err
	}
	p := m.planner(rules.Conditions())
	p.topics(func(t *core.Topic) {
		for i := 0; i < len(t.Partitions) && err == nil; i++ {
			err = p.abandon(p.newMove(t, i), lost)
		}
	})
	if err != nil {
		return nil, nil, err
	}
	// The new epoch is marked active at once, so later leaders need a majority of its voters only,
	// and not of the old voters too. No node is actually leading in the new epoch, so the
	// controller will hold an election among its voters.
	plan, leaderChange, active := &PartitionsPlan{}, &PartitionsAssignLeaders{}, &PartitionsActive{}
	for _, move := range p.Moves {
		id, epoch := move.Partition(), move.Epoch+leaderEpochGap
		plan.Items = append(plan.Items, Plan{Partition: id})
		leaderChange.Items = append(leaderChange.Items,
			LeaderChange{id, epoch, move.To[slices.IndexFunc(move.To, rules.Up)], move.To})
		active.Items = append(active.Items, Active{id, epoch})
	}
	commands := []Command{leaderChange, plan, active}
	for _, node := range lost {
		commands = append(commands, &NodeReplace{Node: node, DirectoryID: NextDirectory})
	}
	return commands, p.Moves, nil
}

func (m *Metadata) lostNodes(ids []uint32, rules Rules) (lost []core.NodeID, _ *proto.Error) {
	for _, id := range ids {
		switch node := core.NodeID(id); {
		case m.Node(node) == nil:
			return nil, proto.CodeInvalidRequest.Errorf("there is no node with ID %d", id)
		case rules.Up(node):
			return nil, proto.CodeInvalidRequest.Errorf(
				"node %d is up: only permanently lost nodes can be abandoned", id)
		case !slices.Contains(lost, node):
			lost = append(lost, node)
		}
	}
	if lost == nil {
		return nil, proto.CodeInvalidRequest.Errorf("no nodes given: list every node that is lost")
	}
	return lost, nil
}

// abandon moves a partition to its survivors, if it has no majority without the lost nodes.
func (p *planner) abandon(move Move, lost []core.NodeID) *proto.Error {
	var up, absent, gone []core.NodeID
	move.eachReplica(func(node core.NodeID) {
		switch {
		case p.Fit(node):
			up = append(up, node)
		case slices.Contains(lost, node):
			gone = append(gone, node)
		default:
			absent = append(absent, node)
		}
	})
	holds := func(of []core.NodeID) bool {
		return 2*len(slices.DeleteFunc(slices.Clone(of), p.Fit)) < len(of)
	}
	switch {
	case gone == nil || holds(move.Voters) && holds(move.Base):
		return nil
	case absent != nil:
		return proto.CodeInvalidRequest.Errorf(
			"partition %d of topic %s also has a replica on node %d, which is down: start that node, or abandon it too if it is permanently lost",
			move.Number, core.Quote(move.Topic.Name), absent[0])
	case holds(move.Base): // cancel the move
		move.To = move.Base
	case up == nil: // the partition starts over, empty
		if move.To = p.ids(p.chooseForEmpty(1)); move.To == nil {
			return proto.CodeInvalidRequest.Errorf(
				"no node can accept partition %d of topic %s: add a node, or undo a drain",
				move.Number,
				core.Quote(move.Topic.Name))
		}
	default:
		// Any survivor may have the newest log, so the quorum must need every survivor. With three
		// or more survivors, a majority could leave one out. Some lost nodes therefore stay voters,
		// which raises the size of a majority to the number of survivors.
		to := append(up, gone[:min(max(0, len(up)-2), len(gone))]...)
		move.To = slices.Sorted(slices.Values(to[:min(len(to), core.ReplicasMax)]))
	}
	p.add(move)
	return nil
}
